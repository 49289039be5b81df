export function bundle(
  simulation: string,
  options: { readonly folder: string; readonly planted: boolean },
): Promise<string>;
