/**
 * `isolation: 'process'`: runs `skedia up --ephemeral` as a child and controls it through the supervisor's
 * API.
 */
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createApiClient } from '../../lib/client/index.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import { injectorOf } from '../../lib/faults/active/injector.ts'
import { openStoreOf } from '../state/store/open-store.ts'
import { clusterIdentity } from '../state/pki/identities.ts'
import type { ClusterStatus } from '../supervisor/cluster-status.ts'
import { requireControl } from '../supervisor/control-client.ts'
import { type EphemeralCluster, startEphemeralCluster } from '../lifecycle/ephemeral-cluster.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { packageLoaderOptions } from '../../lib/platform/node/package-loaders.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { type Backend, sendOver } from './backend.ts'
import { claimPortBlock, exclusively } from './port-block.ts'
import type { Settings } from './settings.ts'
import type { ProcessState } from './types.ts'

const connectTimeoutMs = 10_000
const imagesTimeoutMs = 30 * 60_000

export async function startProcessBackend(settings: Settings): Promise<Backend> {
  if (process.platform === 'win32')
    throw new Error('Skedia cannot start a cluster on native Windows: run the tests in WSL2')
  const platform = createNodePlatform({ component: 'library', logLevel: 'silent' })
  const ports = await claimPortBlock(platform)
  const dir = mkdtempSync(`${tmpdir()}/skedia-`)
  const backup = `${dir}.tar`
  const config = `${dir}.json`
  const lines: string[] = []
  let running: EphemeralCluster | undefined
  const stop = async (): Promise<void> => {
    await running?.stop()
    await ports.release()
  }
  try {
    const { members, apiservers, nodes, runtime } = settings
    const timeout = Math.ceil(settings.timeoutMs / 1000)
    const values = {
      name: `test-${ports.basePort}`,
      members,
      apiservers,
      nodes,
      runtime,
      timeout,
      'volume-type': settings.volumeType,
      'base-port': ports.basePort,
    }
    const flags = Object.entries(values).map(([flag, value]) => `--${flag}=${value}`)
    if (settings.machines) flags.push(`--machines=${settings.machines}`)
    if (settings.kubernetesVersion) flags.push(`--kubernetes-version=${settings.kubernetesVersion}`)
    for (const [gate, isOn] of Object.entries(settings.featureGates))
      flags.push(`--feature-gates=${gate}=${isOn}`)
    if (settings.from) {
      await settings.from.save(backup)
      flags.push(`--restore=${backup}`)
    }
    if (Object.keys(settings.extraArgs).length > 0) {
      platform.files.write(config, configOf(settings), { mode: 0o600 })
      flags.push(`--config=${config}`)
    }
    const { signal } = settings
    const onLine = (line: string): void => void lines.push(line)
    const start = () =>
      startEphemeralCluster(platform, { skedia: skediaCommand(), dir, flags, signal, onLine })
    // Real nodes use the first free address range, so concurrent starts would pick the same one.
    running = await (runtime === 'runc' ? exclusively(platform, settings.timeoutMs, start) : start())
    if (runtime === 'runc') await loadImages(platform, dir, settings)
    return connect(platform, running, stop)
  } catch (error) {
    await stop()
    if (!platform.files.exists(clusterPaths(dir).clusterFile)) platform.files.removeTree(dir)
    if (running || lines.length === 0 || settings.signal?.aborted) throw error
    throw new Error(`the cluster did not start; output of skedia up:\n${lines.join('\n')}`, { cause: error })
  } finally {
    for (const path of [backup, config]) platform.files.remove(path)
  }
}

/** A relative path in a configuration file would count from that file. */
function configOf({ extraArgs }: Settings): string {
  return JSON.stringify({ extraArgs }, (flag, value: unknown) =>
    /(file|config|dir|path)$/.test(flag) && typeof value === 'string' && /^[^-~]/.test(value)
      ? resolve(value)
      : value,
  )
}

async function loadImages({ processes }: Platform, dir: string, { images, signal }: Settings): Promise<void> {
  if (images.length === 0) return
  const paths = images.map((image) => (typeof image === 'string' ? resolve(image) : fileURLToPath(image)))
  const [command, ...args] = [...skediaCommand(), 'image', 'load', `--dir=${dir}`, ...paths]
  const { code, stderr } = await processes.run({
    command,
    args,
    timeoutMs: imagesTimeoutMs,
    allowFailure: true,
    signal,
  })
  if (code !== 0) throw new Error(`startCluster cannot load its images:\n${stderr}`)
}

function skediaCommand(): readonly [string, ...string[]] {
  // This file runs from dist/bundle in the package, and from dist/cluster/library in the tests.
  const root = /\/bundle\/[^/]+$/.test(import.meta.url) ? '../..' : '../../..'
  const entry = fileURLToPath(new URL(`${root}/bin/skedia.js`, import.meta.url))
  // The servers must not inherit the test runner's loaders, debugger or coverage settings.
  return ['env', '-u', 'NODE_V8_COVERAGE', `NODE_OPTIONS=${packageLoaderOptions()}`, process.execPath, entry]
}

function connect(platform: Platform, { cluster, dir }: EphemeralCluster, stop: () => Promise<void>): Backend {
  const { clock, files } = platform
  const control = requireControl(platform, { dir, cluster })
  const tls = clusterIdentity(files, dir, 'admin')
  const client = createApiClient(platform, { servers: [endpointOf(cluster)], tls, userAgent: 'skedia' })
  const { kubeconfig } = clusterPaths(dir)
  const closed = new AbortController()
  const { certificateAuthority } = tls
  const admin = platform.network.httpClient({ tls, connectTimeoutMs })
  const anonymous = platform.network.httpClient({ tls: { certificateAuthority }, connectTimeoutMs })
  let store: StoreClient | undefined
  return {
    platform,
    send: ({ isAdmin, url, ...call }) =>
      sendOver(isAdmin ? admin : anonymous, { ...call, url: `${endpointOf(cluster)}${url}` }),
    store: () => (store ??= openStoreOf(platform, { dir, cluster })),
    track: (call) => call,
    adopt: (other) => other,
    openGateway: async (send, namespace) =>
      (await import('./gateway.ts')).openGateway(platform, send, namespace),
    client,
    clock,
    kubeconfig: () => files.readText(kubeconfig),
    kubeconfigPath: () => kubeconfig,
    status: async () => statesOf(await control.status()),
    act: (action, names) => control.actOnAll(action, names).catch(explain),
    partition: (groups) => control.partition(groups).catch(explain),
    inject: injectorOf(clock, { ...control, begin: (faults) => control.begin(faults).catch(explain) }),
    heal: () => control.act('heal', 'all'),
    sleep: (durationMs) => sleep(clock, durationMs, closed.signal),
    close: async () => {
      closed.abort(new Error('the cluster is closed'))
      for (const open of [client, control, admin, anonymous]) open.close()
      await store?.close()
      return stop()
    },
  }
}

/** A test runner prints only the message. */
function explain(error: unknown): never {
  if (error instanceof CliError && error.found) error.message += `: ${error.found}`
  throw error
}

function statesOf({ members, processes }: ClusterStatus): readonly ProcessState[] {
  return [
    ...members.map(({ name, role, term, commitIndex, cut }) => {
      return {
        name,
        state: role,
        term: term ?? undefined,
        commitIndex: commitIndex ?? undefined,
        ...(cut && { isCut: true }),
      }
    }),
    ...processes.map(({ name, ready, state, leading, cut }) => ({
      name,
      state: ready ? 'running' : state,
      ...(leading && { isLeading: true }),
      ...(cut && { isCut: true }),
    })),
  ]
}
