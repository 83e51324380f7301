/** A dialog that polls the events and logs of one object or process. */
import type { VNode } from 'preact'
import { useContext, useEffect, useState } from 'preact/hooks'
import { counted } from '../../../lib/trace/wording.ts'
import type { Details, DashboardFrame, StreamHello, ObjectRow } from '../protocol.ts'
import { ActionBar, podChoices, type SendCommand } from './actions.tsx'
import { type Additions, HostContext } from './host.ts'
import { Dialog, StatusBadge } from './parts.tsx'

export type Inspected = ObjectRow | { readonly process: string }

const refreshMs = 2_000

export function DetailsDialog(props: {
  readonly inspected: Inspected
  readonly hello: StreamHello
  readonly live: { readonly objects: ReadonlyMap<string, ObjectRow> }
  readonly present: DashboardFrame
  readonly send: SendCommand
  readonly additions?: Additions | undefined
  readonly onClose: () => void
}): VNode {
  const { inspected, present: frame, send } = props
  const hasRealPods = props.hello.runtime === 'runc'
  const isObject = 'uid' in inspected
  const { details, problem } = useDetails(inspected)
  const row = isObject ? props.live.objects.get(inspected.uid) : undefined
  const pod = row?.kind === 'Pod' && row.node ? `pod/${row.namespace}/${row.name}` : undefined
  const kubelet = frame.processes.find(({ node }) => row?.kind === 'Node' && node === row.name)
  return (
    <Dialog
      title={isObject ? `${inspected.kind} ${inspected.name}` : `Process ${inspected.process}`}
      onClose={props.onClose}
    >
      {row && (
        <p>
          <StatusBadge tone={row.tone} text={summaryOf(row)} />
        </p>
      )}
      {row?.why && <p>{row.why}</p>}
      {pod && (
        <ActionBar frame={frame} target={pod} send={send} choices={podChoices(frame, pod, hasRealPods)} />
      )}
      {kubelet && <ActionBar frame={frame} target={kubelet.name} send={send} />}
      {row && props.additions?.objectTools(row)}
      {problem && (
        <p role="alert">
          <StatusBadge tone="bad" text={problem} />
        </p>
      )}
      {!details && !problem && <p class="hint">Loading…</p>}
      {isObject && details && <h3>{details.events.length === 0 ? 'No recent events' : 'Events'}</h3>}
      {details?.events.map(({ tone, reason, message }) => (
        <p>
          <StatusBadge tone={tone} text={`${reason}: ${message}`} />
        </p>
      ))}
      {details?.logs.map(({ name, text }) => (
        <>
          <h3>Log of {name}</h3>
          <pre tabIndex={0}>
            <code>{text || 'The log is empty.'}</code>
          </pre>
        </>
      ))}
    </Dialog>
  )
}

function summaryOf({ status, namespace, node, restarts }: ObjectRow): string {
  const parts = [
    status,
    namespace && `in ${namespace}`,
    node && `on ${node}`,
    restarts && counted(restarts, 'restart'),
  ]
  return parts.filter(Boolean).join(' · ')
}

interface Fetched {
  readonly details?: Details | undefined
  readonly problem?: string
}

function useDetails(inspected: Inspected): Fetched {
  const host = useContext(HostContext)
  const subject = 'uid' in inspected ? { uid: inspected.uid } : inspected
  const [fetched, setFetched] = useState<Fetched>({})
  useEffect(() => {
    const end = new AbortController()
    const fetchOnce = () =>
      host.fetchDetails(subject, end.signal).then(
        (details) => setFetched({ details }),
        (error: Error) => setFetched(({ details }) => ({ details, problem: error.message })),
      )
    const follow = async () => {
      while (!end.signal.aborted) {
        if (!document.hidden) await fetchOnce()
        await new Promise((resolve) => window.setTimeout(resolve, refreshMs))
      }
    }
    void follow()
    return () => end.abort()
  }, [host, inspected])
  return fetched
}
