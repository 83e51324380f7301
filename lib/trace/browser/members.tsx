/** What each member believed at one step: its role, term, vote, log and commit index. */
import type { VNode } from 'preact'
import { type Belief, beliefsAt, logColumns } from '../beliefs.ts'
import { tracedTermAt } from '../events.ts'
import { describeVoters } from '../raft-sentences.ts'
import type { TraceStep } from '../steps.ts'
import { isWithinSpan, type Trace } from '../trace.ts'
import { describeDuration, moment } from '../wording.ts'

export function Members({ trace, step }: { readonly trace: Trace; readonly step: TraceStep }): VNode | null {
  const beliefs = beliefsAt(trace, step)
  if (beliefs.length === 0) return null
  const named = trace.findings[step.finding ?? 0]?.entries ?? []
  const digits = `${Math.max(...beliefs.map(({ state }) => state?.lastIndex ?? 0))}`.length
  const columns = logColumns(beliefs, named, digits > 4 ? 6 : digits > 3 ? 8 : 10)
  const row = (cell: (index: number) => VNode) => (
    <div class="cells">
      {columns.map((index, at) => [
        at > 0 && columns[at - 1] !== index - 1 && <span class="skip">⋯</span>,
        cell(index),
      ])}
    </div>
  )
  const areAllVoters = beliefs.every(
    ({ state }) => state?.voters.length === beliefs.length && state.outgoing.length === 0,
  )
  return (
    <section class="beliefs" aria-label="Members">
      <h3>
        What each member believes <time>at {moment(step.atMs)}</time>
      </h3>
      {row((index) => (
        <span class={named.includes(index) ? 'named' : ''}>{index}</span>
      ))}
      {beliefs.map((belief) => {
        const { name, state, isOld } = belief
        return (
          <div
            key={name}
            data-member={name}
            class={`belief ${isOld ? 'old' : ''} ${name === step.lane ? 'acting' : ''}`}
          >
            <Facts belief={belief} />
            {state &&
              row((index) =>
                index > state.lastIndex && isOld && !isWithinSpan(trace.complete, belief.recordedMs) ? (
                  <i class="entry" title="not recorded">
                    ?
                  </i>
                ) : (
                  <LogEntryCell index={index} term={tracedTermAt(state, index)} log={state} />
                ),
              )}
            {state && !areAllVoters && <p class="hint">voters: {describeVoters(state)}</p>}
            <Source belief={belief} step={step} />
          </div>
        )
      })}
      {columns.length > 0 && <EntryLegend />}
    </section>
  )
}

function Source({ belief, step }: { readonly belief: Belief; readonly step: TraceStep }): VNode | null {
  const { isOld, isLogFromFollowers, absence, role, recordedMs } = belief
  if (!isOld) return null
  const former = absence ? ` as ${role}` : ''
  return (
    <p class="hint">
      {isLogFromFollowers
        ? `Its log${former} had at least these entries, which its followers have received`
        : `Old state${former}, recorded ${describeDuration(step.atMs - recordedMs)} before this step`}
    </p>
  )
}

function Facts({ belief }: { readonly belief: Belief }): VNode {
  const { name, role, term, commitIndex, state, absence } = belief
  const facts = [
    term !== undefined && `term ${term}`,
    state && (state.vote ? `voted ${state.vote}` : 'no vote'),
    commitIndex !== undefined && `commit ${commitIndex}`,
  ]
  const following =
    state && role === 'follower' ? (state.leader ? `follows ${state.leader}` : 'no leader') : role
  return (
    <p>
      <b class="name">{name}</b>{' '}
      <span class={`role ${absence ? 'down' : role} ${termClass(term)}`}>{absence ?? following}</span>{' '}
      {facts.filter(Boolean).join(' · ')}
    </p>
  )
}

/** Neighbouring terms have different colours, in the logs and in the lanes alike. */
export function termClass(term: number | undefined): string {
  return term === undefined ? '' : `term-${term % 4}`
}

export function LogEntryCell(props: {
  readonly index: number
  readonly term: number | undefined
  readonly log: { readonly commitIndex: number; readonly lastIndex: number }
}): VNode {
  const { index, term, log } = props
  if (index > log.lastIndex || index < 1) return <i class="entry" />
  const state = index <= log.commitIndex ? 'committed' : 'uncommitted'
  return (
    <i
      class={`entry ${state} ${termClass(term)}`}
      title={`entry ${index}, ${term === undefined ? 'in a snapshot or not recorded' : `term ${term}`}, ${state}`}
    >
      {term ?? '·'}
    </i>
  )
}

export function EntryLegend(): VNode {
  return (
    <ul class="legend">
      <li>
        A box is a log entry, with its term as number and colour. Filled: committed. Dashed: not committed. A
        dot: compacted, or not recorded.
      </li>
    </ul>
  )
}
