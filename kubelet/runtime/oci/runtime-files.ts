/**
 * The files in which the OCI runtime gets a pod's commands, environment and limits. None of that text is ever
 * an argument, because a program on the way may interpret it: systemd-run expands variables, for example.
 */
import type { Files } from '../../../lib/platform/files.ts'
import { readState } from '../../state/state-files.ts'
import { RuntimeError } from '../oci-runtime.ts'
import type { StoredContainer } from './container-directory.ts'

export interface RuntimeFile {
  readonly container: StoredContainer
  readonly bundle: string
  readonly name: string
}

/** Returns the path. The file is deleted with the container at the latest. @throws FilesError */
export function writeRuntimeFile(
  files: Files,
  { container, bundle, name }: RuntimeFile,
  value: object,
): string {
  const { record, process } = container
  // Prefer the runtime's state directory, which is on a tmpfs, so that hooks and exec still work when the
  // disk is full. A rootless node has its own /run, which the host reaches through the shim's /proc entry.
  const state = `${record.runtime?.root ?? '/run/runc'}/${record.id}`
  const directory = [state, `/proc/${process?.shimPid}/root${state}`].find((one) => files.exists(one))
  const path = `${directory ?? bundle}/${name}.json`
  files.write(path, JSON.stringify(value), { mode: 0o600 })
  return path
}

/**
 * For `exec --process`: the user, environment and privileges of the container, with another command.
 * @throws RuntimeError, FilesError
 */
export function writeProcessFile(
  files: Files,
  file: RuntimeFile,
  { command, hasTty }: { readonly command: readonly string[]; readonly hasTty: boolean },
): string {
  const path = `${file.bundle}/config.json`
  const own = readState<{ readonly process: { readonly env: readonly string[] } }>(files, path)?.process
  if (own === undefined) throw new RuntimeError('E_RUNTIME_EXEC', `${path} is missing or damaged`)
  const env = hasTty ? [...own.env.filter((entry) => !entry.startsWith('TERM=')), 'TERM=xterm'] : own.env
  return writeRuntimeFile(files, file, { ...own, args: command, env, terminal: hasTty })
}
