/** Runs `ip`, `nft` and the firewall programs, and reports their failures as E_NETWORK_SETUP. */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { ProcessError, type ProcessResult } from '../../lib/platform/processes.ts'
import { CliError } from '../../lib/component/cli-error.ts'

export type NetworkPlatform = Pick<Platform, 'files' | 'processes'>
export type ToolCommand = readonly [string, ...string[]]

/** Long enough for firewall-cmd, a Python program that waits for a Python daemon. */
const timeoutMs = 60_000

/** @throws CliError E_NETWORK_SETUP */
export async function runTool(
  { processes }: NetworkPlatform,
  [command, ...args]: ToolCommand,
  options: { readonly input?: string; readonly allowFailure?: boolean } = {},
): Promise<ProcessResult> {
  try {
    return await processes.run({ command, args, timeoutMs, ...options })
  } catch (error) {
    const isMissing = error instanceof ProcessError && error.code === 'ENOENT'
    throw setupError(isMissing ? `${command} is not installed` : messageOf(error))
  }
}

/** Returns the program's output, or undefined if it is not installed or fails. */
export async function tryTool(
  { processes }: NetworkPlatform,
  [command, ...args]: ToolCommand,
): Promise<string | undefined> {
  try {
    return (await processes.run({ command, args, timeoutMs })).stdout
  } catch (error) {
    if (error instanceof ProcessError) return undefined
    throw error
  }
}

/** Runs all `lines` in one `ip` process. @throws CliError for any error that `ignored` does not match */
export async function runIpBatch(
  platform: NetworkPlatform,
  ip: ToolCommand,
  lines: readonly string[],
  ignored: RegExp,
): Promise<void> {
  const input = `${lines.join('\n')}\n`
  const { code, stderr } = await runTool(platform, [...ip, '-force', '-batch', '-'], {
    input,
    allowFailure: true,
  })
  const problems = stderr
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('Command failed') && !ignored.test(line))
  if (problems.length > 0) throw setupError(problems.join('; '))
  if (code !== 0 && stderr === '') throw setupError(`${ip.join(' ')} exited with ${code}`)
}

export function setupError(found: string): CliError {
  return new CliError({
    code: 'E_NETWORK_SETUP',
    message: 'cannot set up the node network',
    found,
    fixes: [
      found.includes('IPv6 is disabled')
        ? { command: 'sysctl net.ipv6.conf.all.disable_ipv6=0', why: 'as root; then start the cluster again' }
        : { command: 'skedia doctor', why: 'check the prerequisites' },
      { command: 'skedia up --runtime fake', why: 'use simulated pods' },
    ],
  })
}
