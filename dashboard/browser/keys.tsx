/** Keyboard shortcuts and their help dialog. */
import type { VNode } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import { Dialog } from './parts.tsx'

/** By `KeyboardEvent.key`. */
export type KeyBindings = Readonly<Record<string, () => void>>

/** Ignores keys typed into an input or a dialog, and Space on a focused button. */
export function useKeys(bindings: KeyBindings): void {
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      const owners = `dialog, input[type=search]${event.key === ' ' ? ', button, [role=button]' : ''}`
      if (event.target instanceof Element && event.target.closest(owners)) return
      const run = bindings[event.key]
      if (run === undefined || event.ctrlKey || event.metaKey || event.altKey || event.repeat) return
      event.preventDefault()
      run()
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  })
}

const explanations = [
  ['1 … 5', 'Select a member'],
  ['l', 'Select the leader'],
  ['k', 'Kill the selected member (SIGKILL)'],
  ['p', 'Pause it (SIGSTOP), or resume it'],
  ['r', 'Restart it, or start it if it is down'],
  ['s', 'Slow down its disk, or restore it'],
  ['c', 'Isolate it from the network, or reconnect it'],
  ['Tab, Enter', 'Focus a link, then cut or restore it'],
  ['h', 'Heal everything'],
  ['Space', 'Freeze the view, or go live'],
  [', .', 'Go to the previous or next event'],
  ['t', 'Take the tour'],
  ['?', 'Show these shortcuts'],
] as const

export function KeysDialog({ onClose }: { readonly onClose: () => void }): VNode {
  return (
    <Dialog title="Keyboard shortcuts" onClose={onClose}>
      <table>
        <tbody>
          {explanations.map(([keys, text]) => (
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
