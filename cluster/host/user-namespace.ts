/**
 * User namespaces in which the user is root, and the user's subordinate ids (subuid(5)) are 1 and up. Images
 * contain files of many owners, so a single id is not enough.
 */
import { sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ChildProcess, ProcessResult } from '../../lib/platform/processes.ts'
import { type ToolCommand, type NetworkPlatform, runTool, setupError, tryTool } from './network-tools.ts'

export type NamespacePlatform = Pick<Platform, 'clock' | 'files' | 'processes'>

/** The arguments of newuidmap(1) and newgidmap(1) after the pid. */
interface IdMaps {
  readonly uid: readonly string[]
  readonly gid: readonly string[]
}

/** Enough ids for `nobody`, 65534, and the pause process, 65535. */
const subordinateIdsMin = 65_535
const startTimeoutMs = 60_000
const commandTimeoutMs = 30 * 60_000
const pollMs = 5

/** Undefined if the user has too few subordinate ids. */
export async function readIdMaps(platform: NetworkPlatform): Promise<IdMaps | undefined> {
  const responses = await Promise.all(['-un', '-u', '-g'].map((flag) => tryTool(platform, ['id', flag])))
  const [name, ownUid = '', ownGid = ''] = responses.map((response) => response?.trim())
  const mapOf = (path: string, ownId: string): readonly string[] | undefined => {
    const range = (platform.files.exists(path) ? platform.files.readText(path) : '')
      .split('\n')
      .map((line) => line.split(':'))
      .find(([owner, , count]) => (owner === name || owner === ownUid) && Number(count) >= subordinateIdsMin)
    return range && ['0', ownId, '1', '1', ...range.slice(1)]
  }
  const uid = mapOf('/etc/subuid', ownUid)
  const gid = mapOf('/etc/subgid', ownGid)
  return uid && gid && { uid, gid }
}

/**
 * Starts an idle process that keeps a new user namespace alive. `unshare --map-auto` would do this, but
 * Ubuntu 22.04 does not have it.
 * @param unshare the command line up to the program that it runs
 * @throws CliError
 */
export async function holdUserNamespace(
  platform: NamespacePlatform,
  [command, ...args]: ToolCommand,
  { dieWithParent }: { readonly dieWithParent: boolean },
): Promise<ChildProcess> {
  const { clock, processes } = platform
  const maps = await readIdMaps(platform)
  if (maps === undefined) throw setupError('/etc/subuid or /etc/subgid has no range for this user')
  const script = `echo ready; exec >/dev/null 2>&1; ${dieWithParent ? 'read line' : 'exec sleep infinity'}`
  const holder = await processes.spawn({
    command,
    args: [...args, 'sh', '-c', script],
    cwd: '/',
    dieWithParent,
  })
  const output: string[] = []
  holder.onLine = (line) => output.push(line)
  try {
    const deadlineMs = clock.monotonicMs() + startTimeoutMs
    while (!output.includes('ready')) {
      const hasFailed = processes.find(holder.pid) === undefined || clock.monotonicMs() > deadlineMs
      await sleep(clock, pollMs)
      if (hasFailed) throw setupError(`cannot create a user namespace: ${output.join(' ') || 'no response'}`)
    }
    await runTool(platform, ['newuidmap', `${holder.pid}`, ...maps.uid])
    await runTool(platform, ['newgidmap', `${holder.pid}`, ...maps.gid])
    return holder
  } catch (error) {
    holder.kill('SIGKILL')
    throw error
  }
}

/** Runs a command that may access the files of rootless containers. Does not throw for its exit code. */
export async function runInUserNamespace(
  platform: NamespacePlatform,
  command: ToolCommand,
): Promise<ProcessResult> {
  const holder = await holdUserNamespace(platform, ['unshare', '--user'], { dieWithParent: true })
  try {
    return await platform.processes.run({
      command: 'nsenter',
      args: [`--target=${holder.pid}`, '--user', '--preserve-credentials', '--', ...command],
      timeoutMs: commandTimeoutMs,
      allowFailure: true,
    })
  } finally {
    holder.kill('SIGKILL')
  }
}
