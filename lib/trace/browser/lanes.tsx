/** The lanes of processes: their roles as bars, their steps as dots, and their messages as arrows. */
import type { VNode } from 'preact'
import type { Arrow } from '../arrows.ts'
import { isElectionMessage } from '../events.ts'
import { outagesOf } from '../pod-sentences.ts'
import { messageLabel } from '../raft-sentences.ts'
import { counted } from '../wording.ts'
import { termClass } from './members.tsx'
import { Bar, characterWidth, type LayerProps } from './scale.tsx'

/** The width that each arrow in view needs, so that the arrows do not cover each other. */
const pixelsPerArrow = 7
const dotsMax = 400
const titles: Readonly<Record<string, string>> = {
  holder: 'acts as holder',
  unready: 'not ready',
  unrecorded: 'gap in the record',
}

export function Periods({ player, scale }: LayerProps): VNode {
  const dots = player.steps.filter(
    ({ atMs, call, event }) => call === undefined && event?.type !== 'log' && scale.shows(atMs),
  )
  const states = player.trace.events.filter((event) => event.type === 'pod')
  return (
    <>
      {player.layout.lanes.map(
        ({ name, kind, y, height }) =>
          kind !== 'client' && (
            <g data-lane={name}>
              {player.periods.get(name)?.map(({ role, term, startMs, endMs }) => {
                const title = titles[role] ?? role
                return (
                  <Bar
                    scale={scale}
                    span={{ startMs, endMs: Math.min(endMs, player.known.endMs) }}
                    y={y}
                    obstacles={
                      scale.shows(startMs, endMs)
                        ? dots.filter(({ lane }) => lane === name).map(({ atMs }) => scale.x(atMs))
                        : []
                    }
                    height={role === 'running' ? 2 : role === 'exists' ? 8 : Math.min(18, height - 2)}
                    class={`period ${role} ${termClass(term)}`}
                    labels={term === undefined ? [title] : [`${title}, term ${term}`, title]}
                  />
                )
              })}
              {outagesOf(
                player.faults,
                states.filter(({ process }) => process === name),
              ).map(({ startMs, endMs = player.known.endMs }) => (
                <Bar
                  {...{ scale, y, span: { startMs, endMs }, height: 18 }}
                  class="outage"
                  labels={['its machine has no power', 'no power']}
                />
              ))}
            </g>
          ),
      )}
    </>
  )
}

export function Dots({ player, scale }: LayerProps): VNode {
  const visible = player.steps.filter(({ atMs, call }) => call === undefined && scale.shows(atMs))
  const shown =
    visible.length > dotsMax
      ? visible.filter((step) => step.tone !== 'plain' || step.event?.type === 'log' || step === player.step)
      : visible
  return (
    <>
      {shown.map((step) => {
        const lane = player.layout.lanes.find(({ name }) => name === step.lane)
        const isCurrent = step === player.step
        if (lane && step.event?.type === 'log' && !isCurrent)
          return (
            <path
              class={`line ${step.tone}`}
              d={`M${scale.x(step.atMs)} ${lane.y + 10}v7`}
              onClick={() => player.select(step)}
            >
              <title>{step.text}</title>
            </path>
          )
        return (
          lane && (
            <circle
              class={`dot ${step.tone} ${isCurrent ? 'current' : ''}`}
              cx={scale.x(step.atMs)}
              cy={lane.y}
              r={isCurrent ? 7 : 4}
              onClick={() => player.select(step)}
            >
              <title>{step.text}</title>
            </circle>
          )
        )
      })}
    </>
  )
}

export function Arrows({ player, scale }: LayerProps): VNode {
  const { step, layout, allSteps } = player
  // A violation has the messages of the turn in which it happened.
  const event =
    step?.finding === undefined
      ? step?.event
      : allSteps.findLast((each) => each.event && each.atMs === step.atMs)?.event
  const isCurrent = ({ sender, receiver }: Arrow) =>
    event !== undefined && (sender === event || receiver === event)
  const rankOf = (arrow: Arrow) =>
    isCurrent(arrow) ? 0 : isElectionMessage(arrow.message.type) ? 1 : arrow.fate === 'lost' ? 2 : 3
  const visible = player.arrows.filter(
    ({ sender, receiver }) => scale.shows(sender.atMs) || (receiver && scale.shows(receiver.atMs)),
  )
  const upTo = (rank: number) => visible.filter((arrow) => rankOf(arrow) <= rank)
  const isClose = player.view.endMs - player.view.startMs < 10 * scale.width
  const shown =
    [3, 2, 1].map(upTo).find(({ length }) => isClose && length * pixelsPerArrow <= scale.width) ?? upTo(0)
  const yOf = (name: string) => layout.lanes.find((lane) => lane.name === name)?.y
  const labels: {
    readonly x: number
    readonly y: number
    readonly text: string
    readonly style: string
  }[] = []
  const paths = shown
    .sort((a, b) => rankOf(a) - rankOf(b))
    .map((arrow) => {
      const { sender, receiver, message, fate } = arrow
      const fromY = yOf(sender.process)
      const toY = yOf(message.peer)
      if (fromY === undefined || toY === undefined) return null
      const { path, tip, x, y } = shapeOf(
        fate,
        [scale.x(sender.atMs), fromY],
        [receiver && scale.x(receiver.atMs), toY],
      )
      const tone = fate === 'lost' ? 'bad' : isElectionMessage(message.type) ? 'warn' : 'plain'
      const style = `${tone} ${isCurrent(arrow) ? 'current' : step && sender.atMs > step.atMs ? 'ahead' : ''}`
      const text = messageLabel(message)
      const half = (text.length * characterWidth) / 2 + 3
      if (x > half && x < scale.width - half && (rankOf(arrow) < 2 || shown.length < 14))
        labels.push({ x, y, text, style })
      return (
        <g class={`arrow ${fate} ${style}`}>
          <title>{`${sender.process} → ${message.peer}: ${text}${fates[fate]}`}</title>
          <path class="shaft" d={path} />
          <path d={tip} />
        </g>
      )
    })
  return (
    <>
      {paths.reverse()}
      {labels.map(({ x, y, text, style }) => (
        <text class={`note ${style}`} x={x} y={y}>
          {text}
        </text>
      ))}
      {step && shown.length < visible.length && (
        <text class="label" x={scale.width} y={11}>
          zoom in for {counted(visible.length - shown.length, 'more message')}
        </text>
      )}
    </>
  )
}

const fates: Readonly<Record<Arrow['fate'], string>> = {
  arrived: '',
  lost: ' (never arrived)',
  unknown: ' (arrival not recorded)',
}

/** A message that did not arrive ends short of its receiver's lane. `x` and `y` are for its label. */
function shapeOf(
  fate: Arrow['fate'],
  [fromX, fromY]: readonly [number, number],
  [toX = fromX + 14, laneY]: readonly [number | undefined, number],
) {
  const direction = Math.sign(laneY - fromY)
  const toY = laneY - direction * (fate === 'arrived' ? 6 : 16)
  const angle = Math.atan2(toY - fromY, toX - fromX)
  const barb = (turn: number) => `${toX - 7 * Math.cos(angle + turn)} ${toY - 7 * Math.sin(angle + turn)}`
  const tips = {
    arrived: `M${barb(0.4)}L${toX} ${toY}L${barb(-0.4)}`,
    lost: `M${toX - 3.5} ${toY - 3.5}l7 7m0 -7l-7 7`,
    unknown: '',
  }
  const y = fromY + direction * 20
  return {
    path: `M${fromX} ${fromY}L${toX} ${toY}`,
    tip: tips[fate],
    x: fromX + (toX - fromX) * Math.min(1, (y - fromY) / (toY - fromY)),
    y,
  }
}
