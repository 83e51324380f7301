/**
 * Reads and writes the node's records on disk. A power cut can leave an unsynced file empty or torn, and that
 * includes any file written by an earlier release. A damaged record therefore counts as missing, and its
 * reader must cope with that.
 */
import { parseJsonText, stringifyJson } from '../../lib/api/meta/json-text.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { type Files, FilesError } from '../../lib/platform/files.ts'

/** For a record that nothing could rebuild. It survives a power cut once this returns. */
export function writeDurableState(files: Files, path: string, value: object, mode = 0o600): void {
  files.write(path, stringifyJson(value), { mode, isDurable: true })
}

/**
 * Returns undefined if the file is missing or damaged. Its shape is not validated.
 * @throws FilesError if it cannot be read, because the record may then be intact
 */
export function readState<T>(files: Files, path: string): T | undefined {
  try {
    return trusted<T>(parseJsonText(files.readText(path)))
  } catch (error) {
    if (error instanceof FilesError && error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw error
    return undefined
  }
}
