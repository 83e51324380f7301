/** Draws the members on a ring, with their links and messages. Dragging across links cuts them. */
import type { VNode } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { describeDuration } from '../../../lib/trace/wording.ts'
import { hasFault, shortNameOf } from '../phrases.ts'
import type { DashboardFrame, DisplayedMember, MessageKind, Messages } from '../protocol.ts'
import type { SendCommand } from './actions.tsx'
import {
  along,
  crosses,
  lengthOf,
  positionOnRing,
  type ScreenPoint,
  ringSize,
  type LineSegment,
} from './geometry.ts'

interface Link extends LineSegment {
  readonly target: string
  readonly peer: string
  readonly isCut: boolean
  /** The link is cut, or one of its members is isolated. */
  readonly isBlocked: boolean
}

/** A shorter stroke is a click. */
const strokeLengthMin = 12

export function Ring(props: {
  readonly frame: DashboardFrame
  /** The frames whose messages are shown. */
  readonly recent: readonly DashboardFrame[]
  readonly selected: string
  readonly select: (name: string) => void
  readonly send: SendCommand
}): VNode {
  const { frame, send } = props
  const svg = useRef<SVGSVGElement>(null)
  const [stroke, setStroke] = useState<LineSegment>()
  const links = linksOf(frame)
  const messages = props.recent.flatMap((one) => one.messages)
  const crossed = links.filter(
    (link) => stroke && lengthOf(stroke) > strokeLengthMin && crosses(stroke, link),
  )
  const pointOf = (event: PointerEvent): ScreenPoint =>
    new DOMPoint(event.clientX, event.clientY).matrixTransform(svg.current?.getScreenCTM()?.inverse())
  const extend = (event: PointerEvent) => {
    if (stroke === undefined) return
    if (event.buttons === 0) return setStroke(undefined)
    const longer = { from: stroke.from, to: pointOf(event) }
    if (lengthOf(longer) > strokeLengthMin) svg.current?.setPointerCapture(event.pointerId)
    setStroke(longer)
  }
  const finish = () => {
    if (crossed.length > 0)
      send({ action: 'cut-links', links: crossed.map(({ target, peer }) => [target, peer]) })
    setStroke(undefined)
  }
  return (
    <div class="ring">
      <svg
        ref={svg}
        viewBox={`0 0 ${ringSize.width} ${ringSize.height}`}
        onPointerDown={(event) => setStroke({ from: pointOf(event), to: pointOf(event) })}
        onPointerMove={extend}
        onPointerUp={finish}
        onPointerCancel={() => setStroke(undefined)}
      >
        {links.map((link) => (
          <LinkLine link={link} isCrossedByDrag={crossed.includes(link)} send={send} />
        ))}
        {links
          .flatMap((link) => [link, reversed(link)])
          .map((link) => (
            <Dots link={link} messages={messages} />
          ))}
        {frame.members.map((member) => (
          <MemberDisc {...props} member={member} />
        ))}
        {stroke && <line class="stroke" transform={along(stroke)} x2={lengthOf(stroke)} />}
      </svg>
      <ul class="legend">
        {kinds.map((kind) => (
          <li>
            <svg viewBox="-7 -7 14 14">
              <path class={`message ${kind}`} d={shapes[kind]} />
            </svg>
            {kind === 'other' ? 'reply, heartbeat' : kind}
          </li>
        ))}
      </ul>
    </div>
  )
}

function linksOf(frame: DashboardFrame): readonly Link[] {
  const ends = frame.members.map(({ name }, index) => ({
    name,
    at: positionOnRing(index, frame.members.length),
  }))
  return ends.flatMap((one, index) =>
    ends.slice(index + 1).map((other) => {
      const names = [one.name, other.name]
      const isCut = frame.faults.some(
        (fault) => fault.kind === 'link-cut' && names.includes(fault.target) && names.includes(fault.peer),
      )
      const isBlocked = isCut || names.some((name) => hasFault(frame, 'isolated', name))
      return { target: one.name, peer: other.name, from: one.at, to: other.at, isCut, isBlocked }
    }),
  )
}

function reversed(link: Link): Link {
  return { ...link, target: link.peer, peer: link.target, from: link.to, to: link.from }
}

/** Makes an SVG element behave as a button. */
function asButton(label: string, press: () => void) {
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== 'Enter' && event.key !== ' ') return
    event.preventDefault()
    press()
  }
  return { role: 'button', tabindex: 0, 'aria-label': label, onClick: press, onKeyDown } as const
}

function LinkLine(props: {
  readonly link: Link
  readonly isCrossedByDrag: boolean
  readonly send: SendCommand
}): VNode {
  const { target, peer, isCut, isBlocked } = props.link
  const length = lengthOf(props.link)
  const label = `${isCut ? 'Restore' : 'Cut'} the link between ${target} and ${peer}`
  return (
    <g
      class={`link ${isBlocked || props.isCrossedByDrag ? 'cut' : ''}`}
      transform={along(props.link)}
      {...asButton(label, () => props.send({ action: isCut ? 'heal-link' : 'cut-link', target, peer }))}
    >
      <title>{label}</title>
      <rect y={-10} width={length} height={20} />
      <line x2={length} />
      {isBlocked && <path d={`M${length / 2 - 7} 9l6 -18m8 0l-6 18`} />}
    </g>
  )
}

const kinds: readonly MessageKind[] = ['entries', 'vote', 'snapshot', 'other']
const shapes: Readonly<Record<MessageKind, string>> = {
  entries: 'M-4 -4.5L5 0L-4 4.5z',
  vote: 'M0 -6L6 0L0 6L-6 0z',
  snapshot: 'M-5 -5h10v10h-10z',
  other: 'M-2.5 0a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0 -5 0',
}

/** The messages in one direction: one moving dot for 1 to 3 of them, two for up to 15, three for more. */
function Dots({ link, messages }: { readonly link: Link; readonly messages: readonly Messages[] }): VNode {
  const own = messages.filter(({ from, to }) => from === link.target && to === link.peer)
  return (
    <g
      class={`dots ${link.isBlocked ? 'dropped' : ''}`}
      transform={`${along(link)} translate(0 7)`}
      style={{ '--length': `${lengthOf(link)}px` }}
    >
      {kinds.flatMap((kind) => {
        const count = own.reduce((sum, one) => sum + (one.kind === kind ? one.count : 0), 0)
        return [1, 4, 16]
          .filter((least) => count >= least)
          .map((_, index) => (
            <path
              key={`${kind}${index}`}
              class={`message ${kind}`}
              d={shapes[kind]}
              style={{ '--place': index }}
            />
          ))
      })}
    </g>
  )
}

function MemberDisc(props: {
  readonly frame: DashboardFrame
  readonly member: DisplayedMember
  readonly selected: string
  readonly select: (name: string) => void
}): VNode {
  const { frame, member } = props
  const { name, term, fsyncP99Ms } = member
  const { x, y } = positionOnRing(frame.members.indexOf(member), frame.members.length)
  const [role = ''] = member.role.split(' ')
  const isSlow = hasFault(frame, 'slow-disk', name)
  const fsync = fsyncP99Ms === null ? '' : `fsync ${describeDuration(fsyncP99Ms)}`
  const shortName = shortNameOf(name, frame.members.indexOf(member))
  return (
    <g
      class={`member ${role} ${term === null && role !== 'joining' ? 'absent' : ''}`}
      transform={`translate(${x} ${y})`}
      aria-pressed={name === props.selected}
      {...asButton(`${name}, ${role}`, () => props.select(name))}
    >
      <circle class="halo" r={46} />
      <circle class="disc" r={40} />
      <text class="title" y={-8}>
        {role === 'leader' ? `★ ${shortName}` : shortName}
      </text>
      <text y={9}>{role === 'pre-candidate' ? 'pre-vote' : role}</text>
      <text class="term" y={24}>
        {term === null ? '✗' : `term ${term}`}
      </text>
      <text class={`caption ${isSlow ? 'warn' : ''}`} y={y < ringSize.height / 2 ? -53 : 61}>
        {shortName === name ? `${isSlow ? 'slow disk · ' : ''}${fsync}` : name}
      </text>
    </g>
  )
}
