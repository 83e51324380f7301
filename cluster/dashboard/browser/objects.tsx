/** The current objects: nodes with their pods, and a list sorted by severity. */
import type { VNode } from 'preact'
import { useContext, useState } from 'preact/hooks'
import type { StreamHello, ObjectRow, Tone } from '../protocol.ts'
import type { Inspected } from './details.tsx'
import { HostContext } from './host.ts'
import { Nodes } from './nodes.tsx'
import { Card, StatusBadge } from './parts.tsx'

const pageLength = 12
const urgency: Readonly<Record<Tone, number>> = { bad: 0, warn: 1, good: 2, plain: 3 }

interface View {
  readonly name: string
  readonly has: (row: ObjectRow) => boolean
  readonly whenEmpty: string
}

const suggestion = 'Try: kubectl create deployment web --image skedia.local/web:1 --replicas 6'
const views = [
  {
    name: 'Workloads',
    has: ({ kind }) => kind !== 'Pod' && kind !== 'Node',
    whenEmpty: 'There are no workloads.',
  },
  { name: 'Pods', has: ({ kind }) => kind === 'Pod', whenEmpty: 'There are no pods.' },
  { name: 'Problems', has: ({ tone }) => tone === 'bad' || tone === 'warn', whenEmpty: 'No problems.' },
] as const satisfies readonly View[]

export function ObjectsPanel(props: {
  readonly objects: ReadonlyMap<string, ObjectRow>
  readonly hello: StreamHello
  readonly isLoading: boolean
  /** The objects may be out of date, because there is no quorum or no ready apiserver. */
  readonly isOld: boolean
  /** The nodes whose kubelets cannot report. */
  readonly silent: readonly string[]
  readonly inspect: (inspected: Inspected) => void
}): VNode {
  const rows = [...props.objects.values()]
  return (
    <>
      <Nodes
        rows={rows}
        isLoading={props.isLoading}
        isOld={props.isOld}
        silent={props.silent}
        areSimulated={props.hello.runtime === 'fake'}
        inspect={props.inspect}
      />
      <ObjectList rows={rows} inspect={props.inspect} />
    </>
  )
}

interface ListProps {
  readonly rows: readonly ObjectRow[]
  readonly inspect: (inspected: Inspected) => void
}

function ObjectList({ rows, inspect }: ListProps): VNode {
  const [view, setView] = useState<View>(views[0])
  const [filter, setFilter] = useState('')
  const [length, setLength] = useState(pageLength)
  const { isSimulated } = useContext(HostContext)
  const advice = view.name === 'Problems' || isSimulated ? '' : ` ${suggestion}`
  const needle = filter.trim().toLowerCase()
  const found = rows
    .filter(
      (row) =>
        view.has(row) &&
        `${row.namespace}/${row.name} ${row.status} ${row.node ?? ''}`.toLowerCase().includes(needle),
    )
    .sort((one, other) => urgency[one.tone] - urgency[other.tone] || (one.name < other.name ? -1 : 1))
  const tools = (
    <div class="tabs">
      {views.map((one) => (
        <button aria-pressed={one === view} onClick={() => setView(one)}>
          {one.name} <span class="hint">{rows.filter(one.has).length}</span>
        </button>
      ))}
      <input
        type="search"
        aria-label="Filter"
        placeholder="Name, status or node"
        value={filter}
        onInput={(event) => setFilter(event.currentTarget.value)}
      />
    </div>
  )
  return (
    <Card id="objects" title="Objects" hint="Click a name for its events and logs" tools={tools}>
      {found.length === 0 ? (
        <p class="empty">{needle === '' ? view.whenEmpty + advice : 'Nothing matches the filter.'}</p>
      ) : (
        <ObjectTable rows={found.slice(0, length)} inspect={inspect} />
      )}
      {found.length > length && (
        <button class="quiet" onClick={() => setLength(length * 3)}>
          Show more ({found.length - length} hidden)
        </button>
      )}
    </Card>
  )
}

function ObjectTable({ rows, inspect }: ListProps): VNode {
  return (
    <table>
      <thead>
        <tr>
          <th>name</th>
          <th class="wide-only">kind</th>
          <th class="wide-only">namespace</th>
          <th>status</th>
          <th class="wide-only">reason</th>
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={row.uid}>
            <td>
              <button class="anchor" onClick={() => inspect(row)}>
                {row.name}
              </button>
            </td>
            <td class="wide-only">{row.kind}</td>
            <td class="wide-only">{row.namespace}</td>
            <td>
              <StatusBadge tone={row.tone} text={row.status} />
            </td>
            <td class="wide-only why">{row.why}</td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}
