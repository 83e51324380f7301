/**
 * The counterpart of `fault-port.ts` in every process that is not a store member. It only cuts links, and
 * does so in both directions on the connections that this process dials.
 *
 *     POST /cut   {only?: addresses}       its clients, and these servers (default: all)
 *     POST /heal
 *     POST /impair   FaultPortRequest      single links
 */
import { trusted } from '../../api/meta/json.ts'
import type { Network } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import type { FaultPortRequest, PortAction } from './fault-port.ts'
import { stalledNetwork, Stalls } from './stalled-network.ts'

export interface LinkPort {
  readonly network: Network
  readonly actions: ReadonlyMap<string, PortAction>
}

export function createLinkPort({ network, clock }: Pick<Platform, 'network' | 'clock'>): LinkPort {
  const stalls = new Stalls()
  let state: State = { cut: undefined, in: [], out: [] }
  const change = (changed: Partial<State>): object => {
    const next = { ...state, ...changed }
    state = next
    stalls.set((remote, direction) => {
      if (remote === undefined) return next.cut !== undefined
      return (
        next[direction].includes(remote) ||
        (next.cut !== undefined && (next.cut.only?.includes(remote) ?? true))
      )
    })
    return {}
  }
  const impair = ({ peers, impairments }: FaultPortRequest) => {
    const links = impairments.flatMap((one) => (one.kind === 'cut' ? one.links : []))
    return change({
      in: links.flatMap(([from]) => peers[from] ?? []),
      out: links.flatMap(([, to]) => peers[to] ?? []),
    })
  }
  return {
    network: stalledNetwork(network, clock, stalls),
    actions: new Map<string, PortAction>([
      ['cut', (request) => change({ cut: trusted<State['cut']>(request) ?? {} })],
      ['heal', () => change({ cut: undefined })],
      ['impair', (request) => impair(trusted<FaultPortRequest>(request))],
    ]),
  }
}

interface State {
  readonly cut: { readonly only?: readonly string[] } | undefined
  /** The servers from which nothing arrives. */
  readonly in: readonly string[]
  /** The servers that nothing reaches. */
  readonly out: readonly string[]
}
