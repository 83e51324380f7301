/**
 * `mkdir -p`, one level at a time. Node's `recursive: true` loops forever if a parent exists but mkdir in it
 * fails with ENOENT, as in /proc.
 */
import fs from 'node:fs'
import { dirname } from 'node:path'

/** Creates a directory and its missing parents, and returns what it created. @throws the OS error */
export function makeDirectories(path: string, mode: number): readonly string[] {
  const missing: string[] = []
  let at = path
  while (!fs.existsSync(at) && at !== dirname(at)) {
    missing.push(at)
    at = dirname(at)
  }
  for (const directory of missing.reverse()) {
    try {
      fs.mkdirSync(directory, { mode })
    } catch (error) {
      // Another process may have created it.
      if (!fs.statSync(directory, { throwIfNoEntry: false })?.isDirectory()) throw error
    }
  }
  // If the path is a file, let mkdir(2) produce the error.
  if (missing.length === 0 && !fs.statSync(path).isDirectory()) fs.mkdirSync(path, { mode })
  return missing
}
