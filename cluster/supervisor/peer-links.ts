/** What the members' probes (`store/startup/peer-probes.ts`) say about the links between them. */
import type { ReportedProblem } from '../../lib/component/problem.ts'
import type { Impairment } from '../../lib/faults/impairments/impairment.ts'
import type { NetworkLink } from '../../lib/faults/links.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { memberStatusOf, type ProcessObservation } from './observation.ts'
import { isDiverged, isForked, isRefused } from './quorum-diagnosis.ts'
import { canVote } from './tolerance.ts'

interface SilentLink {
  readonly link: NetworkLink
  /** False while a probe may still get its response. */
  readonly isBlocked: boolean
}

/** Longer than a member needs to decide that a peer is unreachable. */
const probingMs = 1_500
const pollMsMax = 100

/** The links between running members that carry no messages, although no known fault explains that. */
export function silentLinks(
  observations: readonly ProcessObservation[],
  impairments: readonly Impairment[],
): readonly SilentLink[] {
  const members = observations
    .map((one) => {
      const status = memberStatusOf(one)
      const isExcused = one.isCut || one.hasHostFault || isForked(one) || isDiverged(one) || isRefused(one)
      return status && !status.isLearner && !isExcused ? { ...status, name: one.view.name } : undefined
    })
    .filter(isDefined)
  return members.flatMap((one, at) =>
    members
      .slice(at + 1)
      .map((other): SilentLink | undefined => {
        // Both ends must agree, because one end's report may date from before the other's restart. A leader
        // and a member of an older release report no probes, and then the other end decides alone.
        const reports = [
          ...(one.silentPeers ? [one.silentPeers[other.id]] : []),
          ...(other.silentPeers ? [other.silentPeers[one.id]] : []),
        ]
        const link: NetworkLink = [one.name, other.name]
        if (reports.length === 0 || reports.includes(undefined) || !canVote(impairments, link))
          return undefined
        return { link, isBlocked: !reports.includes('pending') }
      })
      .filter(isDefined),
  )
}

/**
 * Polls the members at the ends of silent links again, until their probes have responses or count as lost. A
 * link that was blocked a moment ago gets the same time to reconnect.
 */
export async function awaitProbes(
  clock: Clock,
  first: {
    readonly observations: readonly ProcessObservation[]
    readonly impairments: readonly Impairment[]
  },
  observeAgain: (one: ProcessObservation) => Promise<ProcessObservation>,
): Promise<readonly ProcessObservation[]> {
  const startMs = clock.monotonicMs()
  let { observations } = first
  for (let pauseMs = 1; ; pauseMs = Math.min(4 * pauseMs, pollMsMax)) {
    const names = silentLinks(observations, first.impairments).flatMap(({ link }) => link)
    const isLate = clock.monotonicMs() - startMs > stretchMs(probingMs, clock.slowdown())
    if (names.length === 0 || isLate) return observations
    await sleep(clock, pauseMs)
    observations = await Promise.all(
      observations.map(async (one) => (names.includes(one.view.name) ? observeAgain(one) : one)),
    )
  }
}

export function blockedLinkProblem(
  link: NetworkLink,
  addressOf: (name: string) => string | undefined,
): ReportedProblem {
  const places = new Set(link.map((name) => (addressOf(name) ? `on ${addressOf(name)}; ` : '')))
  return {
    code: 'member-link-blocked',
    severity: 'warning',
    message: `${link.join(' and ')} cannot reach each other's peer ports`,
    fixes: [...places].map((place) => ({
      command: 'nft list ruleset',
      why: `${place}look for a firewall rule that blocks them`,
    })),
  }
}
