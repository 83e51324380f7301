/** The end of each member's log, aligned by index. A box is an entry and shows its term. */
import type { VNode } from 'preact'
import { LogEntryCell, EntryLegend } from '../../../lib/trace/browser/members.tsx'
import { shortNameOf } from '../phrases.ts'
import type { DashboardFrame, LogTail, DisplayedMember } from '../protocol.ts'
import { Card } from './parts.tsx'

const columns = 10

export function LogTails({ frame }: { readonly frame: DashboardFrame }): VNode {
  const leaderLog = frame.members.find(({ name }) => name === frame.leader)?.log
  // Members are polled at different times, so a follower can appear ahead of its leader. Align the columns to
  // the leader's log.
  const newest = leaderLog?.lastIndex ?? Math.max(0, ...frame.members.map(({ log }) => log?.lastIndex ?? 0))
  return (
    <Card id="log" title="Replicated log">
      <table>
        <thead>
          <tr>
            <td />
            <th class="number">newest →</th>
            <th class="number">commit</th>
            <th class="number">lag</th>
          </tr>
        </thead>
        <tbody>
          {frame.members.map((member, index) => (
            <tr key={member.name} class={member.term === null ? 'old' : ''}>
              <th class="name">{shortNameOf(member.name, index)}</th>
              <td class="tail">
                {member.log && <Entries log={member.log} newest={newest} isOld={member.term === null} />}
              </td>
              <td class="number">{member.log?.commitIndex ?? '–'}</td>
              <td class="number">{lagOf(member, leaderLog) ?? '–'}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <EntryLegend />
    </Card>
  )
}

function lagOf({ lag, log }: DisplayedMember, leaderLog: LogTail | null | undefined): number | undefined {
  return lag ?? (log && leaderLog ? Math.max(0, leaderLog.commitIndex - log.commitIndex) : undefined)
}

function Entries({
  log,
  newest,
  isOld,
}: {
  readonly log: LogTail
  readonly newest: number
  readonly isOld: boolean
}): VNode {
  if (log.terms.length === 0) return <span class="hint">no entries available</span>
  // If a log is too far behind to appear in the columns, show its own last entries.
  const isFarBehind = isOld || newest - log.lastIndex >= columns
  const [last, length] = isFarBehind ? [log.lastIndex, 3] : [newest, columns]
  const boxes = Array.from({ length }, (_, column) => {
    const index = last - length + 1 + column
    const term = log.terms[log.terms.length - 1 - (log.lastIndex - index)]
    return <LogEntryCell index={index} term={term} log={log} />
  })
  return (
    <div>
      {boxes}
      {isFarBehind && (
        <span class="hint">
          {isOld ? 'old: last seen at' : 'ends at'} {log.lastIndex}
        </span>
      )}
    </div>
  )
}
