/** Shows the write of one step, what its author knew, and the objects involved as they were stored then. */
import type { VNode } from 'preact'
import { isDefined } from '../../platform/narrowing.ts'
import type { WriteRequest } from '../events.ts'
import { type TracedChange, fieldsAfter, isUndelivered, splitObjectName, suspectOf } from '../objects.ts'
import type { TraceStep } from '../steps.ts'
import { moment } from '../wording.ts'
import type { PlayerState } from './player-state.ts'

const undeliveredShownMax = 8

export function ObjectChangesPanel({
  player,
  step,
}: {
  readonly player: PlayerState
  readonly step: TraceStep
}): VNode | null {
  const { changes, trace, layout } = player
  const suspect = suspectOf(changes, trace.findings[step.finding ?? 0])
  const write = step.event?.type === 'object' ? step.event : step.finding === undefined ? undefined : suspect
  const objects = layout.lanes.filter(({ kind }) => kind === 'object').map(({ name }) => name)
  if (objects.length === 0 && !write) return null
  const past = changes.filter(
    ({ process, revision, atMs }) =>
      objects.includes(process) && (write ? revision <= write.revision : atMs <= step.atMs),
  )
  return (
    <section class="beliefs objects-involved" aria-label="Objects involved">
      {write && [
        <h3>
          {write === suspect ? 'The suspect write' : 'This write'}{' '}
          <time>
            revision {write.revision}, at {moment(write.atMs)}
          </time>
        </h3>,
        <div class="belief acting">
          <p>
            <b>{write.author}</b> {write.verb} <b>{write.process}</b>
          </p>
          <DiffView
            lines={write.fields.flatMap(([path, ...values]) =>
              values
                .map((value, at) => (value === null ? undefined : `${'-+'[at]} ${path}: ${value}`))
                .filter(isDefined),
            )}
          />
          {write.request && <Request request={write.request} />}
          {write.request && <Watches write={write} past={past} />}
        </div>,
      ]}
      <h3>The stored objects at this step</h3>
      {objects.map((object) => {
        const own = past.filter(({ process }) => process === object)
        const fields = fieldsAfter(own)
        return (
          <details key={object} open={object === write?.process && write.verb !== 'creates'}>
            <summary>
              {object}:{' '}
              {fields ? `revision ${own.at(-1)?.revision}` : own.length > 0 ? 'deleted' : 'no change yet'}
            </summary>
            <DiffView lines={[...(fields ?? [])].map((field) => field.join(': ')).sort(byImportance)} />
          </details>
        )
      })}
    </section>
  )
}

/** The status, then the spec, and the metadata last. */
function byImportance(one: string, other: string): number {
  const rankOf = (line: string): number =>
    line.startsWith('status') ? 0 : line.startsWith('metadata') ? 2 : 1
  return rankOf(one) - rankOf(other)
}

/** Colours the lines that begin with `-` or `+`. */
export function DiffView({ lines }: { readonly lines: readonly string[] }): VNode | null {
  if (lines.length === 0) return null
  return (
    <pre class="difference">
      {lines.map((line) => (
        <span data-sign={line[0]}>{`${line}\n`}</span>
      ))}
    </pre>
  )
}

function Request({ request }: { readonly request: WriteRequest }): VNode {
  const { text, sentMs, apiserver, preconditions, term, reads } = request
  return (
    <dl>
      <dt>Request</dt>
      <dd>
        {text}, sent at {moment(sentMs)}
      </dd>
      <dt>Apiserver</dt>
      <dd>{apiserver}</dd>
      <dt>Preconditions</dt>
      <dd>{preconditions ? preconditions.join(', ') || 'none' : 'not recorded'}</dd>
      <dt>Fencing term</dt>
      <dd>{describeTerm(term)}</dd>
      <dt>Its last uncached reads</dt>
      <dd>
        {reads.length === 0 && 'none'}
        {reads.map((read) => (
          <p>
            <time>{moment(read.atMs)}</time> {read.text}
          </p>
        ))}
      </dd>
    </dl>
  )
}

function describeTerm(term: WriteRequest['term']): string {
  if (term === undefined) return 'none was sent with this request'
  // The id of a term is a UUID and the number that the lanes show.
  const carried = term.carried.replace(/^(\w{8})-.*\.(\d+)$/, '$2 ($1)')
  const whenSent = term.whenSent.replace(/^(\w{8})-.*\.(\d+)$/, '$2 ($1)')
  const whenApplied = term.whenApplied.replace(/^(\w{8})-.*\.(\d+)$/, '$2 ($1)')
  if (carried === whenApplied) return `${carried}, which was current`
  return `${carried}, which ${carried === whenSent ? 'was current' : 'had ended'} when the request was sent. When it was applied, the Lease's term was ${whenApplied}.`
}

function Watches({
  write,
  past,
}: {
  readonly write: TracedChange
  readonly past: readonly TracedChange[]
}): VNode {
  const kinds = [...new Set(past.map(({ process }) => splitObjectName(process).kind))].sort()
  return (
    <>
      <b>What its watches had delivered when it was sent</b>
      <dl>
        {kinds.map((kind) => {
          const revision = write.request?.delivered[kind]
          const missed = past.filter(
            (change) => splitObjectName(change.process).kind === kind && isUndelivered(change, write),
          )
          return [
            <dt>{kind.split(/(?=[A-Z][a-z])/).map((word) => [word, <wbr />])}</dt>,
            <dd>
              {revision === undefined
                ? 'not watched'
                : missed.length > 0
                  ? `up to revision ${revision}. Not yet:`
                  : 'every change of these objects'}
              {missed.slice(0, undeliveredShownMax).map((change) => (
                <p class="undelivered">
                  {change.revision}: {change.author} {change.verb} {splitObjectName(change.process).name}
                </p>
              ))}
              {missed.length > undeliveredShownMax && `and ${missed.length - undeliveredShownMax} more`}
            </dd>,
          ]
        })}
      </dl>
    </>
  )
}
