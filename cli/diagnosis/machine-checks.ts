/** What `skedia doctor` looks at. A check changes nothing, and asks nobody outside of this machine. */

import { quoted } from '../../cluster/hints.ts'
import { stateHome } from '../../cluster/location.ts'
import { hasProgram, missingPackages } from '../../cluster/machine.ts'
import type { Shell } from '../../cluster/shell.ts'
import { version } from '../../cluster/version.ts'
import type { Platform } from '../../platform/platform.ts'
import { ProcessError } from '../../platform/processes.ts'
import { renderTable } from '../output/table.ts'

interface Finding {
  readonly check: string
  /** `limited`: a cluster runs, but without something. `broken`: no cluster starts. */
  readonly result: 'ok' | 'limited' | 'broken'
  readonly found: string
  readonly fix?: string
}

type CheckPlatform = Pick<Platform, 'files' | 'processes'>

/** The members of a cluster preallocate their logs. */
const freeMibMin = 512
const openFilesMin = 1024
const signs = { ok: '✓', limited: '!', broken: '✗' }

export async function checkMachine(shell: Shell, platform: CheckPlatform): Promise<readonly Finding[]> {
  return [
    {
      check: 'versions',
      result: 'ok',
      found: `skedia ${version} · node ${shell.nodeVersion} · ${shell.platform}`,
    },
    await stateDirectory(shell, platform),
    await openFiles(platform),
    await kubectl(shell, platform),
    ...(await realPods(shell, platform)),
  ]
}

export function renderFindings(findings: readonly Finding[]): string {
  const rows = findings.flatMap(({ check, result, found, fix }) => [
    [`${signs[result]} ${check}`, found],
    ...(fix === undefined ? [] : [['', `fix: ${fix}`]]),
  ])
  return renderTable(rows, ' ')
}

async function stateDirectory(shell: Shell, platform: CheckPlatform): Promise<Finding> {
  const [check, home] = ['state directory', stateHome(shell)]
  let existing = home
  while (existing !== '/' && (await outputOf(platform, 'test', '-e', existing)) === undefined)
    existing = existing.slice(0, Math.max(0, existing.lastIndexOf('/'))) || '/'
  const fix = 'export XDG_STATE_HOME=/a/writable/place/with/space'
  if ((await outputOf(platform, 'test', '-d', existing, '-a', '-w', existing)) === undefined)
    return { check, result: 'broken', found: `${existing} is not a directory that you can write to`, fix }
  const freeKib = /(\d+) +\d+%/.exec((await outputOf(platform, 'df', '-Pk', existing)) ?? '')?.[1]
  if (freeKib === undefined) return { check, result: 'ok', found: `${home}; df does not tell its free space` }
  const found = `${home}, ${(Number(freeKib) / 1024 ** 2).toFixed(1)} GiB free`
  return Number(freeKib) < freeMibMin * 1024
    ? { check, result: 'limited', found, fix }
    : { check, result: 'ok', found }
}

/** Node raises its own limit to the hard one, and the shell inherits that. */
async function openFiles(platform: CheckPlatform): Promise<Finding> {
  const limit = (await outputOf(platform, 'sh', '-c', 'ulimit -n'))?.trim() ?? 'unknown'
  const finding = { check: 'open files', found: `${limit} per process` }
  return Number(limit) < openFilesMin
    ? { ...finding, result: 'limited', fix: 'ulimit -n 65536' }
    : { ...finding, result: 'ok' }
}

async function kubectl(shell: Shell, platform: CheckPlatform): Promise<Finding> {
  const check = 'kubectl'
  const said = await outputOf(platform, 'kubectl', 'version', '--client')
  if (said !== undefined) return { check, result: 'ok', found: /v\d[\d.]+/.exec(said)?.[0] ?? 'on the PATH' }
  const fix = shell.platform.startsWith('darwin')
    ? 'brew install kubectl'
    : 'see https://kubernetes.io/docs/tasks/tools/'
  return { check, result: 'limited', found: 'it is not on the PATH, or does not run', fix }
}

async function realPods(shell: Shell, platform: CheckPlatform): Promise<readonly Finding[]> {
  const check = 'real containers'
  const lacking = (found: string, fix: string): Finding => ({ check, result: 'limited', found, fix })
  if (!shell.platform.startsWith('linux'))
    return [lacking('they need Linux, so pods are simulated', 'run Skedia in a Linux virtual machine')]
  const findings: Finding[] = []
  const packages = missingPackages(shell, platform.files).join(' ')
  if (packages !== '') {
    const fix = hasProgram(shell, platform.files, 'apt-get')
      ? `${shell.uid === 0 ? '' : 'sudo '}apt-get install ${packages}`
      : 'install your distribution’s equivalents of these Debian packages'
    findings.push(lacking(`missing: ${packages}`, fix))
  }
  if (shell.uid !== 0)
    findings.push(
      lacking(
        'they need root, so pods are simulated',
        `sudo ${quoted(shell.nodePath)} ${quoted(shell.entry)} up`,
      ),
    )
  else if ((await outputOf(platform, 'unshare', '--net', '--mount', 'true')) === undefined)
    findings.push(
      lacking(
        'root may not make namespaces here, as in an unprivileged container',
        'skedia up --runtime fake',
      ),
    )
  if (!platform.files.exists('/sys/fs/cgroup'))
    findings.push(lacking('there is no /sys/fs/cgroup, so pods are simulated', 'mount sysfs and cgroup2'))
  return findings.length > 0
    ? findings
    : [{ check, result: 'ok', found: 'root, namespaces, cgroups and all programs' }]
}

/** Undefined when the program is missing or fails. */
async function outputOf(
  { processes }: CheckPlatform,
  command: string,
  ...args: readonly string[]
): Promise<string | undefined> {
  try {
    return (await processes.run({ command, args, timeoutMs: 20_000 })).stdout
  } catch (error) {
    if (error instanceof ProcessError) return undefined
    throw error
  }
}
