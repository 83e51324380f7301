/**
 * A replicated set whose verdict is known. A write is acknowledged once a majority has synced it, and a read
 * merges the values of a majority and stores them back. It imports nothing, so a pod can run this one file.
 */

export const defects = [
  'no-sync',
  'early-acknowledgement',
  'stays-split',
  'stale-reads',
  'never-recovers',
  'data-outside-claim',
  'corrupts-old-value',
  'invents-value',
  'ignores-failed-write',
] as const

export type Defect = (typeof defects)[number]

export interface StoreHost {
  readonly index: number
  readonly replicaCount: number
  defect(): Defect | undefined
  load(place: 'claim' | 'elsewhere'): readonly string[]
  /** @throws Error if the disk refuses the write */
  append(place: 'claim' | 'elsewhere', values: readonly string[], isSynced: boolean): void
  /** Calls `merge` of another replica. Rejects soon if that replica cannot be reached. */
  send(peer: number, values: readonly string[]): Promise<readonly string[]>
  /** Runs `work` after a delay, unless the process has ended by then. */
  defer(work: () => Promise<unknown>): void
}

/** One process. */
export class StoreReplica {
  readonly #host: StoreHost
  readonly #values: Set<string>
  /** What the process found when it started. Empty for the first process on a disk. */
  readonly #loaded: readonly string[]
  /** The defect that was switched on when the process started. */
  readonly #defectAtStart: Defect | undefined
  readonly #abandoned = new Set<number>()

  constructor(host: StoreHost) {
    this.#host = host
    this.#defectAtStart = host.defect()
    this.#loaded = host.load(this.#place)
    this.#values = new Set(this.#loaded)
    const [oldest] = this.#loaded
    if (oldest === undefined) return
    if (this.#defectAtStart === 'invents-value') this.#values.add(`invented-${this.#loaded.length}`)
    if (this.#defectAtStart === 'corrupts-old-value') {
      this.#values.delete(oldest)
      this.#values.add(`${oldest}0`)
    }
  }

  async write(value: string): Promise<void> {
    this.#requireRecovered()
    if (this.#host.defect() === 'early-acknowledgement') this.#host.defer(() => this.#exchange([value]))
    else await this.#exchange([value])
  }

  async read(): Promise<readonly string[]> {
    this.#requireRecovered()
    if (this.#hasRestartedWith('stale-reads')) return this.#loaded
    await this.#exchange([])
    const values = [...this.#values]
    await this.#exchange(values)
    return values
  }

  /** Stores the values of a peer. @returns all values */
  merge(peer: number, values: readonly string[]): readonly string[] {
    this.#requireRecovered()
    if (this.#hasAbandoned(peer)) throw new Error(`replica ${peer} is no member`)
    this.#store(values)
    return [...this.#values]
  }

  async #exchange(values: readonly string[]): Promise<void> {
    const { index, replicaCount } = this.#host
    this.#store(values)
    const peers = [...Array(replicaCount).keys()].filter(
      (peer) => peer !== index && !this.#hasAbandoned(peer),
    )
    const answers = await Promise.allSettled(peers.map((peer) => this.#host.send(peer, values)))
    for (const [at, answer] of answers.entries())
      if (answer.status === 'fulfilled') this.#store(answer.value)
      else if (this.#host.defect() === 'stays-split') this.#abandoned.add(Number(peers[at]))
    const count = 1 + answers.filter(({ status }) => status === 'fulfilled').length
    if (2 * count <= replicaCount && this.#host.defect() !== 'stays-split') throw new Error('no quorum')
  }

  #store(values: readonly string[]): void {
    const added = values.filter((value) => !this.#values.has(value))
    const defect = this.#host.defect()
    try {
      if (added.length > 0) this.#host.append(this.#place, added, defect !== 'no-sync')
    } catch (error) {
      if (defect === 'ignores-failed-write') return
      throw error
    }
    for (const value of added) this.#values.add(value)
  }

  get #place(): 'claim' | 'elsewhere' {
    return this.#host.defect() === 'data-outside-claim' ? 'elsewhere' : 'claim'
  }

  #hasAbandoned(peer: number): boolean {
    return this.#host.defect() === 'stays-split' && this.#abandoned.has(peer)
  }

  #hasRestartedWith(defect: Defect): boolean {
    return this.#host.defect() === defect && this.#defectAtStart === defect && this.#loaded.length > 0
  }

  #requireRecovered(): void {
    if (this.#hasRestartedWith('never-recovers')) throw new Error('the log is still being replayed')
  }
}
