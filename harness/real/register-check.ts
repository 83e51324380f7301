/**
 * The dashboard's live linearizability check. One client per member reads and writes a shared key. Each round
 * uses a new key, so its history is short and can be checked independently.
 */

import type { ConsistencyCheck, StoreClients } from '../../cluster/observer/consistency-check.ts'
import { numberMax, ScratchKeys } from '../../cluster/observer/scratch-keys.ts'
import type { LiveVerdict } from '../../cluster/dashboard/index.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { checkLinearizable } from '../checkers/linearizable.ts'
import { steps } from '../history/history.ts'
import { CallRecorder } from '../history/recorder.ts'
import { StoreSession } from '../history/store-session.ts'

const roundMs = 2_000
const pauseMsMax = 200
const requestTimeoutMs = 1_000
/** The search runs on the supervisor's event loop. A round that exceeds this limit is undecided. */
const stepsMax = 2_000_000

export class RegisterCheck implements ConsistencyCheck {
  readonly #platform: Pick<Platform, 'clock' | 'random'>
  readonly #clients: StoreClients
  readonly #keys: ScratchKeys
  #round = 0
  #verdict: LiveVerdict = { checked: 0, undecided: 0, violation: null }

  constructor(platform: Pick<Platform, 'clock' | 'random'>, clients: StoreClients) {
    this.#platform = platform
    this.#clients = clients
    this.#keys = new ScratchKeys('registers', platform.clock.wallMs())
  }

  get verdict(): LiveVerdict {
    return this.#verdict
  }

  /** Must not be called concurrently. */
  async runRound(signal: AbortSignal): Promise<void> {
    const prefix = `${this.#keys.keyOf(++this.#round)}/`
    const recorder = new CallRecorder(this.#platform.clock)
    const sessions = [...this.#clients.members].map(
      ([name, client]) => new StoreSession(client, { name, prefix }),
    )
    await Promise.all([
      this.#keys.sweep(this.#clients.store, this.#round, signal),
      ...sessions.map((session) => this.#useRegister(recorder, session, signal)),
    ])
    const { result, violations } = checkLinearizable(recorder.operations, { stepsMax })
    const succeeded = recorder.operations.filter(({ outcome }) => outcome.type === 'ok').length
    const { checked, undecided, violation } = this.#verdict
    this.#verdict = {
      checked: checked + (result === 'held' ? succeeded : 0),
      undecided: undecided + (result === 'unknown' ? succeeded : 0),
      violation: violation ?? violations[0]?.message ?? null,
    }
  }

  async cleanUp(): Promise<void> {
    if (this.#round > 0) await this.#keys.sweep(this.#clients.store, numberMax)
  }

  async #useRegister(recorder: CallRecorder, session: StoreSession, signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#platform
    const key = 'register'
    const endMs = clock.monotonicMs() + roundMs
    while (clock.monotonicMs() < endMs) {
      const value = `v${recorder.operations.length}`
      const request = steps(random.int(3) === 0 ? { type: 'put', key, value } : { type: 'get', key })
      await recorder.send(session, request, requestTimeoutMs)
      await sleep(clock, random.int(pauseMsMax), signal)
    }
  }
}
