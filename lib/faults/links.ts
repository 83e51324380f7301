/** The directed links that each network fault affects. The partition topologies are those of Jepsen. */
import type { UntimedFault } from './fault.ts'

export type NetworkLink = readonly [from: string, to: string]

export interface LinkScope {
  readonly members: readonly string[]
  /** Every process that the target has a link with. It may include the target. */
  readonly hosts: readonly string[]
}

/** The fault must name processes, not roles. A fault without a topology affects all links of its target. */
export function linksOf(fault: UntimedFault, { members, hosts }: LinkScope): readonly NetworkLink[] {
  const { target } = fault
  const others = hosts.filter((host) => host !== target)
  const first = Math.max(0, members.indexOf(target))
  const circle = [...members.slice(first), ...members.slice(0, first)]
  switch (fault.kind) {
    case 'isolate':
      if (fault.direction === 'both') return between([target], others)
      return others.map((other) => (fault.direction === 'inbound' ? [other, target] : [target, other]))
    case 'partition':
      return between(circle.slice(0, fault.size), circle.slice(fault.size))
    case 'bridge': {
      const middle = Math.ceil(circle.length / 2)
      return between(circle.slice(1, middle), circle.slice(middle))
    }
    case 'ring': {
      const reach = Math.ceil(Math.floor(circle.length / 2) / 2)
      return circle.flatMap((member, index) =>
        between([member], circle.slice(index + reach + 1, index + circle.length - reach)),
      )
    }
    case 'cut':
    case 'clog':
      return fault.to === target ? [] : [[target, fault.to]]
    default:
      return between([target], others)
  }
}

function between(left: readonly string[], right: readonly string[]): readonly NetworkLink[] {
  return left.flatMap((a) =>
    right.flatMap((b): NetworkLink[] => [
      [a, b],
      [b, a],
    ]),
  )
}
