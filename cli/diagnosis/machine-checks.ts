/** The prerequisite checks of `skedia doctor`. They leave nothing behind and use no network. */
import { stateHome } from '../../cluster/state/directory/location.ts'
import { findMissingFeatures, findObstacles } from '../../cluster/host/prerequisites.ts'
import { tryTool } from '../../cluster/host/network-tools.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { sudoCommand, sudoUserOf } from '../../cluster/host/sudo-user.ts'
import { version } from '../../cluster/version.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { spaceAt } from '../../lib/platform/node/free-space.ts'
import { levelBuildCommand, requireLevel } from '../../lib/platform/node/level-package.ts'
import { raiseOpenFilesCommand } from '../../lib/platform/connections/open-files.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { renderTable } from '../output/table.ts'

export interface MachineFinding {
  readonly check: string
  /** `limited`: a cluster works but lacks a feature. `broken`: a cluster or its pods do not work. */
  readonly result: 'ok' | 'limited' | 'broken'
  readonly found: string
  readonly fix?: string | undefined
}

type CheckPlatform = Pick<Platform, 'clock' | 'files' | 'processes'>

/** Store members preallocate their WAL segments. */
const freeMibMin = 512
const openFilesMin = 1024
const signs = { ok: '✓', limited: '!', broken: '✗' }
const containersCheck = 'real containers'

export async function checkMachine(
  shell: Shell,
  platform: CheckPlatform,
): Promise<readonly MachineFinding[]> {
  const home = stateHome(shell, platform.files)
  let existing = home
  while (existing !== '/' && spaceAt(existing) === undefined)
    existing = existing.slice(0, Math.max(0, existing.lastIndexOf('/'))) || '/'
  return [
    {
      check: 'versions',
      result: 'ok',
      found: `skedia ${version} · node ${shell.nodeVersion} · ${shell.platform}`,
    },
    ...checkLevel(),
    await checkStateDirectory(platform, home, existing),
    await checkOpenFiles(shell, platform),
    // The user runs kubectl, and sudo hides the user's PATH.
    ...(sudoUserOf(shell) ? [] : [await checkKubectl(shell, platform)]),
    ...(await checkContainers(shell, platform, existing)),
  ]
}

export function canRunContainers(findings: readonly MachineFinding[]): boolean {
  return findings.every(({ check, result }) =>
    check === containersCheck ? result === 'ok' : result !== 'broken',
  )
}

export function renderFindings(findings: readonly MachineFinding[]): string {
  const rows = findings.flatMap(({ check, result, found, fix }) => [
    [`${signs[result]} ${check}`, found],
    ...(fix === undefined ? [] : [['', `fix: ${fix}`]]),
  ])
  return renderTable(rows, ' ')
}

/** Returns a finding only if LevelDB cannot be loaded, as on the few hosts that have no prebuilt binary. */
function checkLevel(): readonly MachineFinding[] {
  try {
    requireLevel()
    return []
  } catch (error) {
    return [{ check: 'LevelDB', result: 'broken', found: messageOf(error), fix: levelBuildCommand }]
  }
}

/** @param existing `home`, or its nearest ancestor that exists */
async function checkStateDirectory(
  platform: CheckPlatform,
  home: string,
  existing: string,
): Promise<MachineFinding> {
  const check = 'state directory'
  const fix = 'export XDG_STATE_HOME=/a/writable/directory/with/free/space'
  if ((await tryTool(platform, ['sh', '-c', 'test -d "$0" && test -w "$0"', existing])) === undefined)
    return { check, result: 'broken', found: `${existing} is not a directory that you can write to`, fix }
  const freeBytes = spaceAt(existing)?.freeBytes
  if (freeBytes === undefined) return { check, result: 'ok', found: `${home}, free space unknown` }
  const found = `${home}, ${(freeBytes / 1024 ** 3).toFixed(1)} GiB free`
  return freeBytes < freeMibMin * 1024 ** 2
    ? { check, result: 'limited', found, fix }
    : { check, result: 'ok', found }
}

/** Node raises its soft limit to the hard limit, and the shell inherits it. */
async function checkOpenFiles(shell: Shell, platform: CheckPlatform): Promise<MachineFinding> {
  const limit = (await tryTool(platform, ['sh', '-c', 'ulimit -n']))?.trim() ?? 'unknown'
  const finding = { check: 'open files', found: `${limit} per process` }
  return Number(limit) < openFilesMin
    ? {
        ...finding,
        result: 'limited',
        fix: shell.platform.startsWith('linux') ? raiseOpenFilesCommand : 'ulimit -n 65536',
      }
    : { ...finding, result: 'ok' }
}

async function checkKubectl(shell: Shell, platform: CheckPlatform): Promise<MachineFinding> {
  const check = 'kubectl'
  const output = await tryTool(platform, ['kubectl', 'version', '--client'])
  if (output !== undefined)
    return { check, result: 'ok', found: /v\d[\d.]+/.exec(output)?.[0] ?? 'on the PATH' }
  const fix = shell.platform.startsWith('darwin')
    ? 'brew install kubectl'
    : 'see https://kubernetes.io/docs/tasks/tools/'
  return { check, result: 'limited', found: 'not on the PATH, or fails to run', fix }
}

async function checkContainers(
  shell: Shell,
  platform: CheckPlatform,
  dir: string,
): Promise<readonly MachineFinding[]> {
  const limited = (check: string, found: string, fix?: string): MachineFinding => ({
    check,
    result: 'limited',
    found,
    fix,
  })
  const obstacles = await findObstacles(shell, platform, dir)
  if (obstacles.length === 0) {
    return [
      { check: containersCheck, result: 'ok', found: shell.uid === 0 ? 'runc as root' : 'rootless runc' },
      ...findMissingFeatures(shell, platform.files).map(({ reason, fix }) =>
        limited('optional program', reason, fix),
      ),
    ]
  }
  const findings = obstacles.map(({ reason, fix }) =>
    limited(containersCheck, `pods are simulated: ${reason}`, fix),
  )
  const wouldSudoHelp = shell.uid !== 0 && shell.platform.startsWith('linux')
  return wouldSudoHelp
    ? [
        ...findings,
        limited(containersCheck, 'running as root has fewer prerequisites', sudoCommand(shell, ['up'])),
      ]
    : findings
}
