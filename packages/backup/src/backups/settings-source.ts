// Marks stored settings that are not those of a broker. The mark is a comment, which earlier releases ignore. Pure.

const MARK = /^# (the settings in this backup are those of .*)/;

/** `nodeId` is the node that creates the backup, or undefined for a command. */
export function markedAsNotOfBroker(printed: string, nodeId: number | undefined): string {
  const source =
    nodeId === undefined
      ? 'the command, because no broker on its machine responded'
      : `node ${nodeId}, which runs no broker`;
  return `# the settings in this backup are those of ${source}: they may lack the access rules and TLS of the brokers\n${printed}`;
}

/** Returns the mark of these stored settings, if they have one. */
export const sourceWarnings = (stored: string): string[] => MARK.exec(stored)?.slice(1) ?? [];
