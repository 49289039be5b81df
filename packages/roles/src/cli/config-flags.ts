/** Flags that select or override the configuration. */
export interface ConfigFlags {
  readonly config?: string | undefined;
  readonly dataPath?: string | undefined;
  readonly set?: readonly string[] | undefined;
  readonly bootstrap?: boolean | undefined;
  readonly local?: string | undefined;
}

/** The flags of every command that concerns a server. */
export const CONFIG_FLAGS = {
  config: { type: 'string', alias: 'c', describe: 'a TOML file with settings' },
  'data-path': { type: 'string', describe: 'the directory of everything this node keeps (data_path)' },
  set: { type: 'string', array: true, nargs: 1, describe: 'a setting, as in --set mqtt.auth.anonymous=everywhere' },
} as const;

export const START_FLAGS = {
  ...CONFIG_FLAGS,
  bootstrap: {
    type: 'boolean',
    describe: 'a node without data founds a cluster of itself alone (meta.bootstrap); the others join it',
  },
  local: { type: 'string', describe: 'a node of a cluster on this machine, to try it: 1/3 is node 1 of 3' },
} as const;

/** The flag of commands that can print JSON. */
export const JSON_FLAG = { json: { type: 'boolean', describe: 'as JSON, for programs' } } as const;
