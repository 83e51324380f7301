/** The elections that a cluster's processes have recorded, on this host and on the others. */
import { CliError } from '../../lib/component/cli-error.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { TraceEvent } from '../../lib/trace/events.ts'
import { failoversOf } from '../../lib/trace/failovers.ts'
import { merged, readRecords, recordsVersion } from '../../lib/trace/records.ts'
import { emptyTrace } from '../../lib/trace/trace.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { machinesOf } from '../definition/machines.ts'
import type { Supervisor } from '../supervisor/supervisor.ts'
import type { Elections, ElectionSource } from './observed-cluster.ts'

interface HostRecords {
  readonly version: string
  /** Absent if the caller already has the events of `version`. */
  readonly events?: readonly TraceEvent[]
}

const remoteTimeoutMs = 2_000

export class ElectionRecords implements ElectionSource {
  readonly #files: Files
  readonly #dir: string
  readonly #supervisor: Supervisor
  /**
   * The records of other hosts, by the number of the machine. They are kept after that machine has failed.
   */
  readonly #remote = new Map<number, HostRecords>()
  #elections: Elections | undefined

  constructor(files: Files, dir: string, supervisor: Supervisor) {
    this.#files = files
    this.#dir = dir
    this.#supervisor = supervisor
  }

  /** Reads the files only if they have changed. */
  read(): Elections {
    const directory = clusterPaths(this.#dir).elections
    const others = [...this.#remote.values()]
    const version = [recordsVersion(this.#files, directory), ...others.map((host) => host.version)].join(';')
    if (version === this.#elections?.version) return this.#elections
    const events = merged([
      ...readRecords(this.#files, directory),
      ...others.flatMap((host) => host.events ?? []),
    ])
    // A host that has lost power has no record, but the trace still needs a lane for the messages to its
    // member.
    const known = new Set(
      events.flatMap((event) => [event.process, ...(event.type === 'raft' ? event.state.voters : [])]),
    )
    const groups = machinesOf(this.#supervisor.cluster)
      .filter(({ processes }) => processes.some((name) => known.has(name)))
      .map(({ name, processes }) => ({ name: `machine ${name}`, processes }))
    const trace = { ...emptyTrace, events, groups }
    this.#elections = { version, trace, failovers: failoversOf(trace) }
    return this.#elections
  }

  /** A machine that is unreachable, or runs an earlier release, has empty lanes. */
  async fetchRemote(): Promise<void> {
    const { remote, cluster } = this.#supervisor
    for (const machine of cluster.registry?.machines ?? []) {
      if (machine.role === 'worker' || !remote?.reachable().includes(machine.number)) continue
      const { version } = this.#remote.get(machine.number) ?? {}
      try {
        const host = await remote.forward<HostRecords>(machine, '/elections', { version }, remoteTimeoutMs)
        if (host.events) this.#remote.set(machine.number, host)
      } catch (error) {
        if (!(error instanceof CliError)) throw error
      }
    }
  }
}

/** The response to another machine's `fetchRemote`. */
export function hostRecords(
  files: Files,
  { dir, name }: { readonly dir: string; readonly name: string },
  known: unknown,
): HostRecords {
  const directory = clusterPaths(dir).elections
  const version = recordsVersion(files, directory)
  if (version === known) return { version }
  // Each supervisor has its own list of faults, so label the list with the host's name.
  const events = readRecords(files, directory).map((event) =>
    event.type === 'faults' ? { ...event, process: name } : event,
  )
  return { version, events }
}
