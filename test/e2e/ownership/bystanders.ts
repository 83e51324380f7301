/**
 * The ownership property: whatever command runs on a copy of a cluster's directory, the original keeps its
 * processes, its files and its place in the index.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import type { Test } from 'tap'
import { sh, processStateOf, type Workspace } from './workspace.ts'

/** Scripts that make `$2` from `$1`. tar exits with 1 if a file changes while it is read. */
export const copyScripts = {
  'an unpacked archive': 'mkdir "$2"; tar -C "$1" --one-file-system -cf - . 2>/dev/null | tar -C "$2" -xf -',
  'a tree of hard links': 'mkdir "$2"; cd "$1"; for name in cluster.json pki run; do cp -al $name "$2"; done',
  'a directory of symbolic links': 'mkdir "$2"; ln -s "$1"/* "$1"/.skedia-cluster "$2"',
} as const

/** In this order, so that the copy is deleted last. */
const commands = [['kill', 'm1', '--no-measure'], ['backup', 'FILE'], ['down'], ['down', '--purge']] as const

export interface Bystander {
  readonly dir: string
  readonly pids: readonly number[]
  /** Anything else that must not change. */
  readonly observe?: () => unknown
}

const keptFiles = ['cluster.json', 'kubeconfig', 'pki/ca.key', 'run/supervisor.json', 'run/processes.json']

export function observeBystander(workspace: Workspace, { dir, pids, observe }: Bystander): unknown {
  return {
    processes: pids.map(processStateOf),
    files: keptFiles.map((name) => existsSync(`${dir}/${name}`) && readFileSync(`${dir}/${name}`, 'utf8')),
    hasData: existsSync(`${dir}/data/m1`),
    isListed: workspace.listed().includes(dir),
    other: observe?.(),
  }
}

/** Runs each command on `copy`, which is gone afterwards. */
export async function checkCommands(
  t: Test,
  workspace: Workspace,
  bystander: Bystander,
  copy: { readonly dir: string; readonly kind: string },
): Promise<void> {
  const before = observeBystander(workspace, bystander)
  const backup = `${workspace.root}/backup.tar`
  for (const command of commands) {
    const result = await workspace.skedia(copy.dir, ...command.map((word) => word.replace('FILE', backup)))
    rmSync(backup, { force: true })
    t.same(observeBystander(workspace, bystander), before, `${command.join(' ')} on ${copy.kind}`)
    if (command[0] === 'down') t.equal(result.code, 0, `it succeeds ${result.stderr}`)
  }
  t.notOk(existsSync(copy.dir), 'the copy is deleted')
}

/** Makes each kind of copy in turn, and runs each command on it. */
export async function checkCopies(t: Test, workspace: Workspace, bystander: Bystander): Promise<void> {
  const dir = `${workspace.root}/copy`
  for (const [kind, script] of Object.entries(copyScripts)) {
    sh(script, bystander.dir, dir)
    await checkCommands(t, workspace, bystander, { dir, kind })
  }
}
