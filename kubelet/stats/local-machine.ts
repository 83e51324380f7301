/**
 * The usage of a node that shares its host with other nodes. It is the sum of the node's pods, its kubelet,
 * and the host processes for which it has mirror pods, such as a local machine's control plane.
 */
import { trusted } from '../../lib/api/meta/json.ts'
import { type Files, FilesError } from '../../lib/platform/files.ts'
import type { HostProcessEntry } from '../static/host-processes.ts'
import type { Usage } from './summary.ts'

export type OwnUsage = Pick<Usage, 'cpuNanoseconds' | 'memoryBytes' | 'workingSetBytes' | 'rssBytes'>

interface NodeIdentity {
  readonly nodeName: string
  readonly hostProcessesFile?: string | undefined
}

/** USER_HZ is 100 on all supported architectures. */
const nanosecondsPerTick = 10_000_000

export class LocalMachine {
  readonly #files: Pick<Files, 'readText'>
  readonly #node: NodeIdentity
  /** By pid, the CPU time at the previous sample. */
  #spent = new Map<string, number>()
  /** Includes processes that have exited, so that the counter never falls. */
  #cpuNanoseconds = 0

  constructor(files: Pick<Files, 'readText'>, node: NodeIdentity) {
    this.#files = files
    this.#node = node
  }

  /** `pods` is the usage of the cgroup that contains all pods of the node. */
  sample(pods: Partial<OwnUsage>): OwnUsage {
    const spent = new Map<string, number>()
    let rssBytes = 0
    for (const pid of ['self', ...this.#hostPids()]) {
      // Fields 14 and 15 of proc(5). The command before them may contain spaces.
      const fields = this.#read(`/proc/${pid}/stat`).split(') ').at(-1)?.split(' ') ?? []
      const total = (Number(fields[11] ?? 0) + Number(fields[12] ?? 0)) * nanosecondsPerTick
      this.#cpuNanoseconds += Math.max(0, total - (this.#spent.get(pid) ?? 0))
      spent.set(pid, total)
      // The pages of Node's binary are left out, because all processes share them.
      rssBytes += 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(this.#read(`/proc/${pid}/status`))?.[1] ?? 0)
    }
    this.#spent = spent
    return {
      cpuNanoseconds: this.#cpuNanoseconds + (pods.cpuNanoseconds ?? 0),
      memoryBytes: rssBytes + (pods.memoryBytes ?? 0),
      workingSetBytes: rssBytes + (pods.workingSetBytes ?? 0),
      rssBytes: rssBytes + (pods.rssBytes ?? 0),
    }
  }

  #hostPids(): readonly string[] {
    const { nodeName, hostProcessesFile: path } = this.#node
    return trusted<readonly HostProcessEntry[]>(JSON.parse((path && this.#read(path)) || '[]'))
      .filter((one) => one.nodeName === nodeName && one.pid)
      .map((one) => `${one.pid}`)
  }

  /** Empty if the file is gone, as when its process has just exited. */
  #read(path: string): string {
    try {
      return this.#files.readText(path)
    } catch (error) {
      if (error instanceof FilesError) return ''
      throw error
    }
  }
}
