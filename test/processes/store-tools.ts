/** Runs etcdctl, etcdutl and the `skedia` command for a test of the store. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import type { Address } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { pollUntil } from '../../harness/real/children.ts'

const commandTimeoutMs = 60_000

/** A command's output and exit code. */
export interface CommandOutput {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

/** Whether etcd and etcdctl are on the PATH. */
export function hasEtcd(): boolean {
  const directories = (process.env['PATH'] ?? '').split(':')
  return ['etcd', 'etcdctl'].every((program) =>
    directories.some((directory) => existsSync(`${directory}/${program}`)),
  )
}

export function etcdctl(endpoint: string, ...args: readonly string[]): Promise<CommandOutput> {
  return run('etcdctl', [`--endpoints=${endpoint}`, ...args])
}

/** Runs an offline command with etcdutl, or with etcdctl if that is older than 3.5 and still has them. */
export function etcdutl(...args: readonly string[]): Promise<CommandOutput> {
  return run('sh', ['-c', 'exec "$(command -v etcdutl || echo etcdctl)" "$@"', 'sh', ...args])
}

export function skedia(...args: readonly string[]): Promise<CommandOutput> {
  return run(process.execPath, ['bin/skedia.js', ...args])
}

/** Returns every key with its value, revisions and version, in etcdctl's JSON format. */
export async function keysAt(endpoint: string, ...flags: readonly string[]): Promise<unknown> {
  const { stdout } = await etcdctl(endpoint, ...flags, 'get', '', '--prefix', '-w', 'json')
  const { kvs }: { kvs?: unknown } = JSON.parse(stdout)
  return kvs
}

/** Waits until the cluster version is decided. Auth requests fail until then. */
export async function untilCapable({ network }: Pick<Platform, 'network'>, address: Address): Promise<void> {
  const channel = network.grpcChannel({ address, connectTimeoutMs: 5_000, messageBytesMax: 1024 * 1024 })
  const isAccepted = (): Promise<boolean> =>
    channel.unary('/etcdserverpb.Auth/AuthDisable', new Uint8Array(0), { timeoutMs: 5_000 }).then(
      () => true,
      () => false,
    )
  await pollUntil('the store accepts auth requests', isAccepted).finally(() => channel.close())
}

function run(program: string, args: readonly string[]): Promise<CommandOutput> {
  const env = { ...process.env, ETCDCTL_API: '3' }
  return new Promise((resolve) => {
    execFile(program, args, { env, timeout: commandTimeoutMs }, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1
      resolve({ code, stdout, stderr })
    })
  })
}
