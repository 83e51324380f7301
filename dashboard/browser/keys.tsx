/** The keyboard: what each key does, and the dialog that says so. */
import type { VNode } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import { Dialog } from './parts.tsx'

/** By `KeyboardEvent.key`. */
export type KeyBindings = Readonly<Record<string, () => void>>

/** Leaves alone what is typed into a field or a dialog, and the space that presses a button. */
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
  ['r', 'Restart it, or start it again'],
  ['s', 'Slow its disk down, or make it fast again'],
  ['c', 'Cut it off from the network, or reconnect it'],
  ['Tab, Enter', 'Reach a link, and cut or mend it'],
  ['h', 'Heal everything'],
  ['Space', 'Freeze the page, or return to the present'],
  [', .', 'Step back and forward through the story'],
  ['t', 'Take the tour'],
  ['?', 'Show these keys'],
] as const

export function KeysDialog({ onClose }: { readonly onClose: () => void }): VNode {
  return (
    <Dialog title="Keys" onClose={onClose}>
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
