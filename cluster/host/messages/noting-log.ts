/** Users see only a supervisor's notes. Its log is silent, because its clients warn of every failover. */
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Log } from '../../../lib/platform/log.ts'

/** Returns a log whose warnings also become notes, unless they repeat the previous one. */
export function notingLog(log: Log, onNote: (note: string) => void): Log {
  let previous = ''
  const warn: Log['warn'] = (message, fields) => {
    log.warn(message, fields)
    const note = fields?.['error'] ? `${message}: ${messageOf(fields['error'])}` : message
    if (note !== previous) onNote(note)
    previous = note
  }
  return { ...log, warn }
}
