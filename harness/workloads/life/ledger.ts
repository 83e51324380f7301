/** The oracle "nothing is lost": what was reported as stored, and what the user has agreed to lose. */
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { readBackup } from '../../../cluster/state/backup/backup-file.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { sometimes } from '../../../lib/platform/instrumentation/coverage.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { prefixEnd, type StoreClient } from '../../../store/client/index.ts'
import { userDirectory } from './machine.ts'
import { differs, LifeViolation, type LifeObserver } from './observer.ts'
import { markerOf, survivor, writeArchive } from './workload.ts'

interface Write {
  readonly name: string
  readonly revision: number
  /** The number of writes that had been acknowledged when this one began. */
  readonly follows: number
}

/** The loss of data that the user accepts by confirming a prompt, or by choosing a backup. */
export interface Waiver {
  /** The new store must have the writes up to this revision. */
  readonly keptRevision: number
  /** Other machines may go on writing to the old store, whose writes are discarded. */
  readonly warnsOfOldStore: boolean
}

const oracle = 'nothing lost'
const prefix = '/writes/'

export class LifeLedger {
  /** The loss that the user has accepted. It applies only if the store is replaced before the next check. */
  waiver: Waiver | undefined
  /** The writes above this revision may belong to either history of a fork. The next check resets it. */
  forkRevision = Number.POSITIVE_INFINITY
  /** For each kind of file, the rounds in which one was reported as stored. */
  readonly rounds: Record<'row' | 'image' | 'backup', number[]> = { row: [], image: [], backup: [] }
  readonly #observer: LifeObserver
  /** In the order of their acknowledgement. */
  readonly #writes: Write[] = []
  readonly #waived = new Set<Write>()
  readonly #forked = new Set<Write>()
  #attempts = 0
  /** The first revision of the store that the last check found. */
  #firstRevision = 0
  /** The pod whose emptyDir has the file `kept`. */
  #scratchOf: string | undefined

  constructor(observer: LifeObserver) {
    this.#observer = observer
  }

  get highestRevision(): number {
    return this.#writes.reduce((highest, { revision }) => Math.max(highest, revision), 0)
  }

  /** Puts a key into the store, or else creates a ConfigMap. Returns whether that was acknowledged. */
  async write(store?: StoreClient): Promise<boolean> {
    const { withStore } = this.#observer.site
    if (withStore && !store) return withStore((opened) => this.write(opened))
    const name = `stored-${this.#attempts++}`
    const follows = this.#writes.length
    const send = async (): Promise<number> => {
      const put = { type: 'put', key: Buffer.from(prefix + name), value: new Uint8Array() } as const
      if (store) return (await store.txn({ compare: [], success: [put], failure: [] })).revision
      const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } } as const
      return Number((await this.#observer.all(configMaps).create(object)).metadata.resourceVersion)
    }
    const revision = await send().catch(() => undefined)
    if (revision !== undefined) this.#writes.push({ name, revision, follows })
    return revision !== undefined
  }

  /**
   * Checks that the store has every acknowledged write whose loss was not accepted. Call this when the
   * cluster is healthy.
   * @throws LifeViolation
   */
  async checkWrites(): Promise<void> {
    const observer = this.#observer
    const writes = this.#writes.filter((write) => !this.#waived.has(write))
    const stored = new Set(await this.#storedNames())
    const starts = observer.controlPlane.map(
      (one) => observer.definitionOf(one)?.membership?.firstRevision ?? 0,
    )
    const firstRevision = Math.max(this.#firstRevision, ...starts)
    const waiver = firstRevision === this.#firstRevision ? undefined : this.waiver
    for (const write of writes)
      if (waiver && write.revision > waiver.keptRevision && write.revision < firstRevision)
        this.#waived.add(write)
    // A write after a fork may be lost together with the history that has it. A write that survived must
    // stay, but its revision need not be unique, because both histories assigned revisions.
    for (const write of writes.filter(({ revision }) => revision > this.forkRevision)) {
      this.#forked.add(write)
      if (!stored.has(write.name)) this.#waived.add(write)
    }
    const kept = writes.filter((write) => !this.#waived.has(write))
    const [lost, ...more] = kept.filter(({ name }) => !stored.has(name))
    if (lost)
      throw new LifeViolation(
        oracle,
        `the write of revision ${lost.revision} and ${more.length} more are gone`,
      )
    sometimes(
      'operations: a rebuild discards writes that the user gave up',
      writes.some(({ name }) => !stored.has(name)),
    )
    this.#checkRevisions(new Set(waiver?.warnsOfOldStore ? kept : writes))
    this.waiver = undefined
    this.forkRevision = Number.POSITIVE_INFINITY
    this.#firstRevision = firstRevision
  }

  /**
   * Functions that store an object, and a file of each kind. An attempt that an event interrupts does not
   * count as stored.
   */
  storesOf(round: number): readonly (() => Promise<unknown>)[] {
    const observer = this.#observer
    const { machine } = observer
    const attempts = {
      row: async () => (await observer.shell(survivor)).write(`/data/${round}`, `row ${round}`),
      image: async () => (await machine.skedia('image', 'load', await writeArchive(machine, round))).isOk,
      backup: async () => (await machine.skedia('backup', backupPathOf(round))).isOk,
    }
    const files = (['row', 'image', 'backup'] as const).map((kind) => async () => {
      if ((await attempts[kind]().catch(() => false)) !== false) this.rounds[kind].push(round)
    })
    return [() => this.write(), ...files]
  }

  /**
   * Checks that the stored files, images and backups can be read. `newcomer` is a running pod with a
   * container for each of `images`.
   * @throws LifeViolation
   */
  async checkFiles(newcomer: string, images: readonly number[]): Promise<void> {
    const observer = this.#observer
    const { platform, root } = observer.machine
    await observer.eventually(oracle, 'the data', async () => {
      const { metadata } = await observer.pod(survivor)
      const shell = await observer.shell(survivor)
      // An emptyDir ends with its pod, as after an eviction, so a new pod gets the file again.
      if (this.#scratchOf !== metadata.uid) await shell.write('/scratch/kept', 'kept')
      this.#scratchOf = metadata.uid
      const problems = [differs(await shell.read('/scratch/kept'), 'kept')]
      for (const round of this.rounds.row.slice(-3))
        problems.push(differs(await shell.read(`/data/${round}`), `row ${round}`))
      for (const round of images) {
        const marker = await (await observer.shell(newcomer, `image-${round}`)).read('/marker')
        problems.push(differs(marker, markerOf('loaded', round)))
      }
      return problems.find(Boolean)
    })
    // Prefix each path with the machine's root only in the file calls. `readBackup` resolves symbolic links,
    // and the root of a real machine is such a link.
    const files: Files = {
      ...platform.files,
      stat: (path) => platform.files.stat(root + path),
      readBytes: (path, range) => platform.files.readBytes(root + path, range),
    }
    for (const round of this.rounds.backup.slice(-2))
      await readBackup({ ...platform, files }, backupPathOf(round)).catch((error: Error) => {
        throw new LifeViolation(oracle, `${error.message}: ${messageOf(error.cause)}`)
      })
  }

  async #storedNames(): Promise<readonly string[]> {
    const { withStore } = this.#observer.site
    if (!withStore)
      return (await this.#observer.all(configMaps).list()).items.map(({ metadata }) => metadata.name)
    const key = Buffer.from(prefix)
    const { kvs } = await withStore((store) => store.range({ key, rangeEnd: prefixEnd(key), keysOnly: true }))
    return kvs.map((kv) => Buffer.from(kv.key).toString().slice(prefix.length))
  }

  /**
   * Checks that no revision repeats. Among `ordered`, a write that starts after another has ended must get a
   * higher revision.
   */
  #checkRevisions(ordered: ReadonlySet<Write>): void {
    const seen = new Set<number>()
    const highest = [0]
    for (const write of this.#writes) {
      const { revision, follows } = write
      highest.push(
        Math.max(highest.at(-1) ?? 0, ordered.has(write) && !this.#forked.has(write) ? revision : 0),
      )
      if (this.#forked.has(write)) continue
      if (seen.has(revision)) throw new LifeViolation('one store', `two writes got revision ${revision}`)
      if (ordered.has(write) && revision < (highest[follows] ?? 0))
        throw new LifeViolation(
          'one store',
          `a write got revision ${revision} after one had got ${highest[follows]}`,
        )
      seen.add(revision)
    }
  }
}

function backupPathOf(round: number): string {
  return `${userDirectory}/${round}.tar`
}
