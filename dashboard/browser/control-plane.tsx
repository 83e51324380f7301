/** The control plane panel: every process outside the store, with cache freshness and Lease holders. */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { leaseLeftMs, leasePhrase, processPhrase } from '../phrases.ts'
import type { Frame } from '../protocol.ts'
import { ActionBar, type Send } from './actions.tsx'
import { Card, Status } from './parts.tsx'

export function ControlPlane(props: {
  readonly frame: Frame
  /** Actions always apply to the latest frame, even during playback. */
  readonly present: Frame
  readonly send: Send
  readonly showLog: (name: string) => void
}): VNode {
  const { frame } = props
  const [selected, select] = useState(frame.processes[0]?.name ?? '')
  const kinds = [...new Set(frame.processes.map(({ kind }) => kind))]
  return (
    <Card id="processes" title="Control plane" hint="Select a process to inject faults">
      <dl>
        {kinds.map((kind) => (
          <div key={kind}>
            <dt>{kind}</dt>
            <dd>
              {frame.processes
                .filter((one) => one.kind === kind)
                .map((one) => (
                  <button
                    key={one.name}
                    aria-pressed={one.name === selected}
                    onClick={() => select(one.name)}
                  >
                    <b class="name">{one.name}</b> <Status {...processPhrase(one, frame.caches)} />
                  </button>
                ))}
              {frame.leases
                .filter(({ name }) => name.endsWith(kind))
                .map((lease) => (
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
      <ActionBar frame={props.present} target={selected} send={props.send} showLog={props.showLog} />
    </Card>
  )
}
