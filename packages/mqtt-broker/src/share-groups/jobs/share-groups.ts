export interface GroupName {
  readonly group: string;
  readonly filter: string;
}
