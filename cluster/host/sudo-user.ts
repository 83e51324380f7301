/**
 * Identifies the user behind `sudo`, checks which directories root can trust, and builds sudo command lines.
 */
import type { Files } from '../../lib/platform/files.ts'
import type { UserIds } from '../../lib/platform/node/user-files.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { Shell } from './shell.ts'

const preservedVariables = /^((https?|no)_proxy|XDG_STATE_HOME|NODE_EXTRA_CA_CERTS)$/i
const writableByOthers = 0o022
const sticky = 0o1000

/** Undefined unless an ordinary user started this process through sudo. */
export function sudoUserOf({ uid, env }: Shell): UserIds | undefined {
  const user = { uid: Number(env['SUDO_UID']), gid: Number(env['SUDO_GID']) }
  return uid === 0 && user.uid > 0 && user.gid >= 0 ? user : undefined
}

/** The command that runs Skedia under sudo. It has full paths, because sudo's PATH lacks a Node from nvm. */
export function sudoCommand(shell: Shell, args: readonly string[]): string {
  const names = Object.keys(shell.env).filter((name) => preservedVariables.test(name))
  const preserve = names.length > 0 ? [`--preserve-env=${names.sort().join(',')}`] : []
  return ['sudo', ...preserve, ...[shell.nodePath, shell.entry, ...args].map(quoted)].join(' ')
}

/**
 * Searches the canonical `path` and its ancestors for a directory whose entries a user other than root can
 * replace, and returns the first.
 */
export function untrustedAncestorOf(files: Files, path: string): string | undefined {
  for (let ancestor = path; ancestor !== ''; ancestor = ancestor.slice(0, ancestor.lastIndexOf('/'))) {
    const { uid = 0, mode = 0 } = files.stat(ancestor) ?? {}
    if (uid !== 0 || (mode & writableByOthers && !(mode & sticky))) return ancestor
  }
  return undefined
}

/**
 * Root must be able to trust a cluster's files, as they name processes to kill, programs to run and paths to
 * delete.
 * @throws CliError under sudo, if anyone but root can write them
 */
export function requireTrustedDirectory(shell: Shell, files: Files, dir: string): void {
  if (sudoUserOf(shell) === undefined) return
  const untrusted = [dir, clusterPaths(dir).clusterFile, clusterPaths(dir).run].find((path) => {
    const { uid = 0, mode = 0 } = files.stat(path) ?? {}
    return uid !== 0 || mode & writableByOthers
  })
  if (untrusted === undefined) return
  throw new CliError({
    code: 'E_PERMISSION',
    message: `refusing to use ${dir} under sudo`,
    found: `users other than root can write to ${untrusted}`,
    fixes: [
      {
        command: `skedia ${shell.args.map(quoted).join(' ')}`,
        why: 'without sudo, for a cluster of your own',
      },
      {
        command: `sudo chown root ${quoted(untrusted)} && sudo chmod go-w ${quoted(untrusted)}`,
        why: 'if you trust its contents',
      },
    ],
  })
}
