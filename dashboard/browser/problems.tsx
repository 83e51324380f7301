/** The problems that `skedia status` reports, each with the command that fixes it. */
import type { VNode } from 'preact'
import type { Frame } from '../protocol.ts'
import { Status } from './parts.tsx'

/** The panels show these in place. Listing them too would move the page at every injected fault. */
const shownInPanels = new Set(['no-quorum', 'member-unavailable', 'process-unavailable'])

export function Problems({ frame }: { readonly frame: Frame }): VNode {
  return (
    <div id="problems" role="status">
      {frame.problems
        ?.filter(({ code }) => !shownInPanels.has(code))
        .map(({ severity, message, fixes }) => (
          <p key={message}>
            <Status tone={severity === 'error' ? 'bad' : 'warn'} text={message} />
            {fixes.map(({ command }) => (
              <code key={command}>{command}</code>
            ))}
          </p>
        ))}
    </div>
  )
}
