/** The oracle "nothing is lost": it stores objects, volume data, images and backups, and reads them back. */
import { configMaps } from '../../api/core/config-map.ts'
import { readBackup } from '../../cluster/backup/backup-file.ts'
import { messageOf } from '../../platform/assert.ts'
import type { Files } from '../../platform/files.ts'
import { userDirectory } from './machine.ts'
import { differs, LifeViolation, type Observer } from './observer.ts'
import { markerOf, survivor, writeArchive } from './workload.ts'

const oracle = 'nothing lost'

export class Ledger {
  readonly #observer: Observer
  /** For each kind of data, the rounds in which it was reported as stored. */
  readonly #rounds: Record<'object' | 'row' | 'image' | 'backup', number[]> = {
    object: [],
    row: [],
    image: [],
    backup: [],
  }
  /** The pod whose emptyDir has the file `kept`. */
  #scratchOf: string | undefined

  constructor(observer: Observer) {
    this.#observer = observer
  }

  get images(): readonly number[] {
    return this.#rounds.image
  }

  /** Stores one piece of each kind. An event may interrupt any of them, which then does not count. */
  async store(round: number): Promise<void> {
    const observer = this.#observer
    const { machine } = observer
    const attempts = {
      object: () =>
        observer
          .all(configMaps)
          .create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: `stored-${round}` } }),
      row: async () => (await observer.shell(survivor)).write(`/data/${round}`, `row ${round}`),
      image: async () => (await machine.skedia('image', 'load', await writeArchive(machine, round))).isOk,
      backup: async () => (await machine.skedia('backup', backupPathOf(round))).isOk,
    }
    await Promise.all(
      (['object', 'row', 'image', 'backup'] as const).map(async (kind) => {
        if ((await attempts[kind]().catch(() => false)) !== false) this.#rounds[kind].push(round)
      }),
    )
  }

  /** `newcomer` is a running pod with a container for each of `images`. @throws LifeViolation */
  async check(newcomer: string, images: readonly number[]): Promise<void> {
    const observer = this.#observer
    const { platform, root } = observer.machine
    await observer.eventually(oracle, 'the data', async () => {
      for (const round of this.#rounds.object) await observer.all(configMaps).get(`stored-${round}`)
      const [{ metadata }, shell] = [await observer.pod(survivor), await observer.shell(survivor)]
      // An emptyDir ends with its pod, as after an eviction.
      if (this.#scratchOf !== metadata.uid) await shell.write('/scratch/kept', 'kept')
      this.#scratchOf = metadata.uid
      const problems = [differs(await shell.read('/scratch/kept'), 'kept')]
      for (const round of this.#rounds.row.slice(-3))
        problems.push(differs(await shell.read(`/data/${round}`), `row ${round}`))
      for (const round of images) {
        const marker = await (await observer.shell(newcomer, `image-${round}`)).read('/marker')
        problems.push(differs(marker, markerOf('loaded', round)))
      }
      return problems.find(Boolean)
    })
    // `readBackup` resolves symbolic links, and the root of a real machine is one.
    const files: Files = {
      ...platform.files,
      stat: (path) => platform.files.stat(root + path),
      readBytes: (path, range) => platform.files.readBytes(root + path, range),
    }
    for (const round of this.#rounds.backup.slice(-2))
      await readBackup({ ...platform, files }, backupPathOf(round)).catch((error: Error) => {
        throw new LifeViolation(oracle, `${error.message}: ${messageOf(error.cause)}`)
      })
  }
}

function backupPathOf(round: number): string {
  return `${userDirectory}/${round}.tar`
}
