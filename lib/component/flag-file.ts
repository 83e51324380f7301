/** Reads a file that a flag names, with an error that names the flag. */
import { type Files, FilesError } from '../platform/files.ts'
import { CliError } from './cli-error.ts'
import { quoted } from '../platform/encoding/shell-words.ts'

/** @throws CliError E_COMPONENT */
export function readFlagFile(files: Files, flag: string, path: string): string {
  try {
    return files.readText(path)
  } catch (error) {
    if (!(error instanceof FilesError)) throw error
    throw new CliError({
      code: 'E_COMPONENT',
      message: `cannot read the file of ${flag}`,
      found: error.message,
      fixes: [{ command: `ls -l ${quoted(path)}` }],
      cause: error,
    })
  }
}

/** Resolves a path that a configuration file names, relative to that file's directory. */
export function pathRelativeTo(file: string, path: string): string {
  return path.startsWith('/') ? path : file.slice(0, file.lastIndexOf('/') + 1) + path
}
