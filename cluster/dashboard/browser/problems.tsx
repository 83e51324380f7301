/** The machines and problems that `skedia status` reports, with the commands that fix them. */
import type { VNode } from 'preact'
import { quorumPhrase } from '../phrases.ts'
import type { DashboardFrame } from '../protocol.ts'
import { StatusBadge } from './parts.tsx'

/** The panels show the problems with these codes. A list of them would move the page at every fault. */
const shownInPanels = new Set(['no-quorum', 'member-unavailable', 'process-unavailable'])

export function ProblemsPanel({ frame }: { readonly frame: DashboardFrame }): VNode {
  return (
    <div id="problems" role="status">
      {frame.machines && (
        <p>
          {frame.machines.map(({ address, role, node, state }) => (
            <StatusBadge
              key={node}
              tone={state === 'up' ? 'good' : 'bad'}
              text={`${node} · ${address} · ${role} · ${state}`}
            />
          ))}
        </p>
      )}
      {frame.problems
        ?.filter(({ code }) => !shownInPanels.has(code))
        .map(({ severity, message, fixes }) => (
          <p key={message}>
            {/* On a narrow screen, the header shows this text directly above. */}
            <span class={message === quorumPhrase(frame).text ? 'wide-only' : ''}>
              <StatusBadge tone={severity === 'error' ? 'bad' : 'warn'} text={message} />
            </span>
            {fixes.map(({ command }) => (
              <code key={command}>{command}</code>
            ))}
          </p>
        ))}
    </div>
  )
}
