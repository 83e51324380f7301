/**
 * The nodes panel, with one marker per pod. A node needs only four SVG paths, regardless of its pod count.
 */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { counted } from '../../../lib/trace/wording.ts'
import type { ObjectRow, Tone } from '../protocol.ts'
import { Card, StatusBadge } from './parts.tsx'

/** Each mark is drawn from the top left corner of a cell. */
const marks: readonly { readonly tone: Tone; readonly meaning: string; readonly path: string }[] = [
  { tone: 'good', meaning: 'ready', path: 'm2 2h6v6h-6z' },
  { tone: 'warn', meaning: 'not ready', path: 'm2 5a3 3 0 1 0 6 0a3 3 0 1 0 -6 0' },
  { tone: 'bad', meaning: 'failing', path: 'm2 2l6 6m0 -6l-6 6' },
  { tone: 'plain', meaning: 'finished', path: 'm2 5h6' },
]
const cellSize = 10
const columns = 16
/** Above this number of pods in the cluster, pods are drawn without names. */
const namedPodsMax = 40

type Inspect = (row: ObjectRow) => void

export function Nodes(props: {
  readonly rows: readonly ObjectRow[]
  readonly isLoading: boolean
  readonly isOld: boolean
  readonly silent: readonly string[]
  readonly areSimulated: boolean
  readonly inspect: Inspect
}): VNode {
  const { rows, inspect } = props
  const { compare } = new Intl.Collator('en', { numeric: true })
  const nodes = rows.filter(({ kind }) => kind === 'Node').sort((one, other) => compare(one.name, other.name))
  const pods = rows.filter(({ kind }) => kind === 'Pod')
  const byNode = new Map<string | undefined, ObjectRow[]>(nodes.map(({ name }) => [name, []]))
  const unscheduled: ObjectRow[] = []
  for (const pod of pods) (byNode.get(pod.node) ?? unscheduled).push(pod)
  const isSilent = ({ name, status }: ObjectRow) => status === 'NotReady' || props.silent.includes(name)
  const areNamed = pods.length <= namedPodsMax
  const Pods = areNamed ? PodNames : PodMarks
  const hint = `${counted(pods.length, props.areSimulated ? 'simulated pod' : 'pod')} on ${counted(nodes.length, 'node')}`
  return (
    <Card
      id="nodes"
      title="Nodes"
      hint={
        props.isLoading
          ? 'Loading nodes and pods…'
          : props.isOld
            ? 'Old state: the API cannot report changes now'
            : hint
      }
    >
      <ul class={`nodes ${areNamed ? 'named' : ''} ${props.isOld ? 'old' : ''}`}>
        {unscheduled.length > 0 && (
          <li key="" class="unplaced">
            <p>Unscheduled</p>
            <Pods pods={unscheduled} inspect={inspect} />
          </li>
        )}
        {nodes.map((node) => (
          <li key={node.uid} class={isSilent(node) ? 'unreported' : ''}>
            <p>
              <button class="anchor" onClick={() => inspect(node)}>
                {node.name}
              </button>
              <StatusBadge tone={node.tone} text={node.status} />
            </p>
            {isSilent(node) && <span class="hint">Old state, as last reported</span>}
            <Pods pods={byNode.get(node.name) ?? []} inspect={inspect} />
          </li>
        ))}
      </ul>
      <ul class="legend">
        {marks.map(({ tone, meaning }) => (
          <li>
            <Mark tone={tone} />
            {meaning}
          </li>
        ))}
      </ul>
    </Card>
  )
}

interface PodsProps {
  readonly pods: readonly ObjectRow[]
  readonly inspect: Inspect
}

function Mark({ tone }: { readonly tone: Tone }): VNode {
  return (
    <svg class="mark" viewBox="0 0 10 10">
      <path class={`pod ${tone}`} d={marks.find((mark) => mark.tone === tone)?.path} />
    </svg>
  )
}

function PodNames({ pods, inspect }: PodsProps): VNode {
  return (
    <div class="pod-names">
      {pods.map((pod) => (
        <button key={pod.uid} title={pod.status} onClick={() => inspect(pod)}>
          <Mark tone={pod.tone} /> {pod.name}
        </button>
      ))}
    </div>
  )
}

function PodMarks(props: PodsProps): VNode {
  const { pods } = props
  const [hovered, setHovered] = useState<ObjectRow>()
  const podAt = (event: MouseEvent & { readonly currentTarget: Element }) => {
    const { left, top, width } = event.currentTarget.getBoundingClientRect()
    const cellOf = (pixels: number) => Math.floor((pixels * columns) / width)
    return pods[cellOf(event.clientY - top) * columns + cellOf(event.clientX - left)]
  }
  const corner = (index: number) =>
    `M${(index % columns) * cellSize} ${Math.floor(index / columns) * cellSize}`
  if (pods.length === 0) return <span class="hint">no pods</span>
  return (
    <svg
      role="img"
      aria-label={counted(pods.length, 'pod')}
      viewBox={`0 0 ${columns * cellSize} ${Math.ceil(pods.length / columns) * cellSize}`}
      onMouseMove={(event) => setHovered(podAt(event))}
      onClick={(event) => {
        const pod = podAt(event)
        if (pod) props.inspect(pod)
      }}
    >
      <title>{hovered && `${hovered.name}: ${hovered.status}`}</title>
      {marks.map(({ tone, path }) => (
        <path
          class={`pod ${tone}`}
          d={pods.map((pod, index) => (pod.tone === tone ? corner(index) + path : '')).join('')}
        />
      ))}
    </svg>
  )
}
