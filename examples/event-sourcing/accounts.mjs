// Bank accounts whose only state is their events. Each account is a shard.

const ATTEMPTS_MAX = 100;

export class Accounts {
  #storage;

  constructor(storage) {
    this.#storage = storage;
  }

  /** Returns the account's shard. */
  open(name) {
    return this.#storage.ensureShard(`accounts/${name}`);
  }

  deposit(account, amount) {
    return this.#execute(account, () => ({ type: 'deposited', amount }));
  }

  /** Resolves with false if the balance is too low. */
  withdraw(account, amount) {
    return this.#execute(account, (balance) => (balance >= amount ? { type: 'withdrew', amount } : undefined));
  }

  /** Replays the events after a known state. `version` is the offset of the next event. */
  async load(account, { balance, version } = { balance: 0, version: 0 }) {
    for (;;) {
      const { records, next, end } = await this.#storage.read(account, { from: version });
      for (const { payload } of records) {
        const { type, amount } = JSON.parse(payload);
        balance += type === 'deposited' ? amount : -amount;
      }
      version = next;
      if (next === end) return { balance, version };
    }
  }

  /** Appends the decision only if no other event was appended meanwhile. Otherwise catches up and decides again. */
  async #execute(account, decide) {
    let state;
    for (let attempt = 1; ; attempt++) {
      state = await this.load(account, state);
      const event = decide(state.balance);
      if (!event) return false;
      try {
        await this.#storage.append(account, [{ payload: JSON.stringify(event) }], { ifEnd: state.version });
        return true;
      } catch (error) {
        if (error.code !== 'END_MOVED' || attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }
}
