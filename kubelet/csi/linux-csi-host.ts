/** The standard CSI directories under the kubelet's root: `plugins_registry`, `plugins` and `pods`. */
import type { Files } from '../../lib/platform/files.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { readState, writeDurableState } from '../state/state-files.ts'
import type { CsiHost, Publication } from './csi-host.ts'

export class LinuxCsiHost implements CsiHost {
  readonly rootDir: string
  readonly #files: Files
  readonly #processes: Processes
  readonly #registry: string
  readonly #records: string

  /** Creates the directories for sockets and mount records. */
  constructor(options: { readonly files: Files; readonly processes: Processes; readonly rootDir: string }) {
    this.rootDir = options.rootDir
    this.#files = options.files
    this.#processes = options.processes
    this.#registry = `${options.rootDir}/plugins_registry`
    this.#records = `${options.rootDir}/plugins/kubernetes.io/csi/published`
    this.#files.makeDirectory(this.#registry, { mode: 0o750 })
    this.#files.makeDirectory(this.#records, { mode: 0o750 })
  }

  sockets(): readonly string[] {
    return this.#files
      .list(this.#registry)
      .map((name) => `${this.#registry}/${name}`)
      .filter((path) => this.#files.stat(path)?.type === 'other')
  }

  watchSockets(onChange: () => void): { close(): void } {
    return this.#files.watch(this.#registry, onChange)
  }

  makeDirectory(path: string): void {
    this.#files.makeDirectory(path, { mode: 0o750 })
  }

  async removeDirectory(path: string): Promise<void> {
    // Not recursive, because a volume may still be mounted underneath.
    const args = ['--', path]
    await this.#processes.run({ command: 'rmdir', args, timeoutMs: 10_000, allowFailure: true })
  }

  publications(): readonly Publication[] {
    return this.#files
      .list(this.#records)
      .filter((name) => name.endsWith('.json'))
      .map((name) => readState<Publication>(this.#files, `${this.#records}/${name}`))
      .filter(isDefined)
  }

  save(publication: Publication): void {
    writeDurableState(this.#files, this.#recordOf(publication), publication)
  }

  forget(publication: Publication): void {
    this.#files.remove(this.#recordOf(publication))
  }

  #recordOf({ podUid, volume }: Publication): string {
    return `${this.#records}/${podUid}_${volume}.json`
  }
}
