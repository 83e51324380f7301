/** Keyboard shortcuts. */
import { useLayoutEffect } from 'preact/hooks'

/** By `KeyboardEvent.key`. */
export type KeyBindings = Readonly<Record<string, () => void>>

/** Ignores keys typed into an input or a dialog, and Space on a focused button. Only arrows repeat. */
export function useKeys(bindings: KeyBindings): void {
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      const owners = `dialog, input[type=search]${event.key === ' ' ? ', button, input, summary, [role=button]' : ''}`
      if (event.target instanceof Element && event.target.closest(owners)) return
      const run = bindings[event.key]
      if (run === undefined || event.ctrlKey || event.metaKey || event.altKey) return
      event.preventDefault()
      if (!event.repeat || event.key.startsWith('Arrow')) run()
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  })
}
