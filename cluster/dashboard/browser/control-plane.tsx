/** The control plane panel: the processes by machine or by kind, with cache freshness and Lease holders. */
import type { VNode } from 'preact'
import { leaseLeftMs, leasePhrase, processPhrase } from '../phrases.ts'
import type { DashboardFrame, LeaseHolder, Process } from '../protocol.ts'
import { Card, StatusBadge } from './parts.tsx'

export function ControlPlanePanel(props: {
  readonly frame: DashboardFrame
  readonly selected: string
  readonly select: (name: string) => void
  /** The buttons for the selected process. */
  readonly actions: VNode | false
}): VNode {
  const { frame, selected, select } = props
  return (
    <Card id="processes" title="Control plane" hint="Select a process to inject faults">
      <dl>
        {groupsOf(frame).map(({ title, processes, leases }) => (
          <div key={title}>
            <dt>{title}</dt>
            <dd>
              {processes.map((one) => (
                <button
                  key={one.name}
                  title={one.kind}
                  aria-pressed={one.name === selected}
                  onClick={() => select(one.name)}
                >
                  <b class="name">{one.name}</b> <StatusBadge {...processPhrase(one, frame.caches)} />
                </button>
              ))}
              {leases.map((lease) => (
                <p key={lease.name} class={`lease ${leasePhrase(lease, frame.atMs).tone}`}>
                  <progress
                    aria-label={`Time remaining on ${lease.name}`}
                    max={lease.durationMs}
                    value={leaseLeftMs(lease, frame.atMs)}
                  />
                  <span class="hint">Lease: {leasePhrase(lease, frame.atMs).text}</span>
                </p>
              ))}
            </dd>
          </div>
        ))}
      </dl>
      {props.actions}
    </Card>
  )
}

interface Group {
  readonly title: string
  readonly processes: readonly Process[]
  readonly leases: readonly LeaseHolder[]
}

/** One group for each machine. The Leases, and the processes that are on no machine, follow by kind. */
function groupsOf({ machines = [], members, processes, leases }: DashboardFrame): readonly Group[] {
  const all = [
    ...members.map(({ name, pid, role }) => ({ name, kind: 'store', pid, state: role })),
    ...processes,
  ]
  const byMachine = machines.map((machine) => ({
    title: `machine ${machine.node}`,
    processes: all.filter(({ name }) => machine.processes?.includes(name)),
    leases: [],
  }))
  const others = processes.filter((one) => !byMachine.some((group) => group.processes.includes(one)))
  const byKind = [...new Set(processes.map(({ kind }) => kind))].map((kind) => ({
    title: kind,
    processes: others.filter((one) => one.kind === kind),
    leases: leases.filter(({ name }) => name.endsWith(kind)),
  }))
  return [...byMachine, ...byKind].filter((group) => group.processes.length + group.leases.length > 0)
}
