/** Observes the warnings of `lib/platform/node/warnings.ts`. */
import { setImmediate } from 'node:timers/promises'

export async function warningsOf(work: () => unknown): Promise<readonly string[]> {
  const messages: string[] = []
  const keep = ({ name, message }: Error): void => {
    if (name === 'SkediaWarning') messages.push(message)
  }
  // Node emits a warning in a later tick.
  await setImmediate()
  process.on('warning', keep)
  try {
    await work()
    await setImmediate()
    return messages
  } finally {
    process.off('warning', keep)
  }
}
