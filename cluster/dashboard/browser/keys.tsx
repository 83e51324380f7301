/** The dialog that lists the keyboard shortcuts. */
import type { VNode } from 'preact'
import type { Additions } from './host.ts'
import { Dialog } from './parts.tsx'

const explanations = [
  ['1 … 5', 'Select a member'],
  ['l', 'Select the leader'],
  ['k', 'Kill the selected process (SIGKILL)'],
  ['o', 'Power off its machine'],
  ['p', 'Pause it (SIGSTOP), or resume it'],
  ['r', 'Restart it, or start it if it is down'],
  ['s', 'Slow down its disk, or restore it'],
  ['c', 'Isolate it from the network, or reconnect it'],
  ['Tab, Enter', 'Focus a link, then cut or restore it'],
  ['h', 'Heal everything'],
  ['Space', 'Freeze the view, or go live'],
  ['← →', 'Go to the previous or next step of the timeline'],
  ['+ - 0', 'Zoom in, zoom out, or show everything'],
  [', .', 'Go to the previous or next line of the history'],
  ['t', 'Take the tour'],
  ['?', 'Show these shortcuts'],
] as const

export function KeysDialog(props: {
  readonly additions: Additions | undefined
  readonly onClose: () => void
}): VNode {
  const { additions, onClose } = props
  // The playground has scenes in place of the tour, and its own use for some keys.
  const own = explanations.filter(([keys]) => additions === undefined || keys !== 't')
  const rows = new Map<string, string>([...own, ...(additions?.keyExplanations ?? [])])
  return (
    <Dialog title="Keyboard shortcuts" onClose={onClose}>
      <table>
        <tbody>
          {[...rows].map(([keys, text]) => (
            <tr key={keys}>
              <td>
                <kbd>{keys}</kbd>
              </td>
              <td>{text}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Dialog>
  )
}
