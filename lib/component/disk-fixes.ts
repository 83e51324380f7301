/** Advice for a write that failed. `path` is on the file system that was written to, if that is known. */
import { quoted } from '../platform/encoding/shell-words.ts'
import type { Fix } from './cli-error.ts'

/**
 * Suggests checks of both space and inodes, because the kernel reports a lack of either with the same error
 * code.
 */
export function fullDiskFixes(path?: string): readonly Fix[] {
  const operand = path === undefined ? '' : ` ${quoted(path)}`
  return [
    { command: `df -h${operand}`, why: 'free space on this file system' },
    { command: `df -i${operand}`, why: 'if it has space but no inodes, delete files' },
  ]
}

export const readOnlyDiskFix: Fix = {
  command: 'dmesg',
  why: 'find why the file system is read-only; then repair it and mount it again',
}
