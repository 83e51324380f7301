/**
 * `isolation: 'process'`: runs `skedia up --ephemeral` as a child and controls it through the supervisor's
 * API.
 */
import { setMaxListeners } from 'node:events'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createApiClient } from '../../lib/client/index.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import { injectorOf } from '../../lib/faults/active/injector.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { openStoreOf } from '../state/store/open-store.ts'
import { clusterIdentity } from '../state/pki/identities.ts'
import type { ClusterStatus } from '../supervisor/cluster-status.ts'
import { requireControl } from '../supervisor/control-client.ts'
import { type EphemeralCluster, startEphemeralCluster } from '../lifecycle/ephemeral-cluster.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { sleep, withDeadline } from '../../lib/platform/clock.ts'
import { requireRealIo } from '../../lib/platform/node/mocks.ts'
import { createOwnedDirectory } from '../../lib/platform/node/owned-directories.ts'
import { packageLoaderOptions } from '../../lib/platform/node/package-loaders.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { type ClusterBackend, sendOver } from './backend.ts'
import { exclusively, startOnFreePorts } from './port-block.ts'
import type { LibrarySettings } from './settings.ts'
import { clusterStartError } from './start-error.ts'
import type { ProcessState } from './types.ts'

const connectTimeoutMs = 10_000
const imagesTimeoutMs = 30 * 60_000
/** `skedia up` gets this long to report its own timeout, because it can name what was not ready. */
const reportMs = 5_000

export async function startProcessBackend(settings: LibrarySettings): Promise<ClusterBackend> {
  if (process.platform === 'win32')
    throw new Error('Skedia cannot start a cluster on native Windows: run the tests in WSL2')
  const platform = createNodePlatform({ component: 'library', logLevel: 'silent' })
  await requireRealIo(platform)
  const deadline = {
    timeoutMs: settings.timeoutMs + reportMs,
    attempted: 'skedia up',
    parent: settings.signal,
  }
  const { started, release } = await withDeadline({ clock: platform.clock, ...deadline }, (signal) => {
    const start = () =>
      startOnFreePorts(platform, (basePort) => launch(platform, { ...settings, signal }, basePort))
    // Real nodes use the first free address range, so concurrent starts would pick the same one.
    return settings.runtime === 'runc' ? exclusively(platform, signal, start) : start()
  }).catch((error: unknown) =>
    Promise.reject(settings.signal?.aborted ? error : clusterStartError(error, settings)),
  )
  const stop = (): Promise<void> => started.stop().finally(release)
  try {
    if (settings.runtime === 'runc') await loadStartImages(platform, started.dir, settings)
    return connect(platform, started, stop)
  } catch (error) {
    await stop()
    throw error
  }
}

async function launch(
  platform: Platform,
  settings: LibrarySettings,
  basePort: number,
): Promise<EphemeralCluster> {
  const { members, apiservers, nodes, runtime, signal } = settings
  const values = {
    name: `test-${basePort}`,
    members,
    apiservers,
    nodes,
    runtime,
    timeout: Math.ceil(settings.timeoutMs / 1000),
    'volume-type': settings.volumeType,
    'base-port': basePort,
  }
  const flags = Object.entries(values).map(([flag, value]) => `--${flag}=${value}`)
  if (settings.machines) flags.push(`--machines=${settings.machines}`)
  if (settings.kubernetesVersion) flags.push(`--kubernetes-version=${settings.kubernetesVersion}`)
  for (const [gate, isOn] of Object.entries(settings.featureGates))
    flags.push(`--feature-gates=${gate}=${isOn}`)
  const dir = createOwnedDirectory('cluster')
  const hasConfig = Object.keys(settings.extraArgs).length > 0
  const inputs = settings.from || hasConfig ? createOwnedDirectory('inputs') : undefined
  const backup = `${inputs}/backup.tar`
  const config = `${inputs}/config.json`
  try {
    if (settings.from) {
      await settings.from.save(backup)
      flags.push(`--restore=${backup}`)
    }
    if (hasConfig) {
      platform.files.write(config, configOf(settings), { mode: 0o600 })
      flags.push(`--config=${config}`)
    }
    return await startEphemeralCluster(platform, { skedia: skediaCommand(), dir, flags, signal })
  } catch (error) {
    if (!platform.files.exists(clusterPaths(dir).clusterFile)) platform.files.removeTree(dir)
    throw error
  } finally {
    if (inputs !== undefined) platform.files.removeTree(inputs)
  }
}

/** Makes paths absolute, because `skedia up` would resolve them against the configuration file. */
function configOf({ extraArgs }: LibrarySettings): string {
  return JSON.stringify({ extraArgs }, (flag, value: unknown) =>
    /(file|config|dir|path)$/.test(flag) && typeof value === 'string' && /^[^-~]/.test(value)
      ? resolve(value)
      : value,
  )
}

export async function loadStartImages(
  { processes }: Platform,
  dir: string,
  { images, signal }: LibrarySettings,
): Promise<void> {
  if (images.length === 0) return
  const paths = images.map((image) =>
    resolve(typeof image === 'string' ? image : fileURLToPath(String(image))),
  )
  const [command, ...args] = [...skediaCommand(), 'image', 'load', `--dir=${dir}`, ...paths]
  const { code, stderr } = await processes.run({
    command,
    args,
    timeoutMs: imagesTimeoutMs,
    allowFailure: true,
    signal,
  })
  if (code !== 0) throw new Error(`cannot load the images:\n${stderr}`)
}

function skediaCommand(): readonly [string, ...string[]] {
  // This file runs from dist/bundle in the package, and from dist/cluster/library in the tests.
  const root = /\/bundle\/[^/]+$/.test(import.meta.url) ? '../..' : '../../..'
  const entry = fileURLToPath(new URL(`${root}/bin/skedia.js`, import.meta.url))
  // The servers must not inherit the test runner's loaders, debugger or coverage settings.
  return [
    '/usr/bin/env',
    '-u',
    'NODE_V8_COVERAGE',
    `NODE_OPTIONS=${packageLoaderOptions()}`,
    process.execPath,
    entry,
  ]
}

export function connect(
  platform: Platform,
  { cluster, dir }: FoundCluster,
  stop: () => Promise<void>,
): ClusterBackend {
  const { clock, files } = platform
  const control = requireControl(platform, { dir, cluster })
  const tls = clusterIdentity(files, dir, 'admin')
  const client = createApiClient(platform, { servers: [endpointOf(cluster)], tls, userAgent: 'skedia' })
  const { kubeconfig } = clusterPaths(dir)
  const closed = new AbortController()
  // Every pending `sleep` adds a listener to this signal.
  setMaxListeners(0, closed.signal)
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

/** Adds the reason to the error's message, because a test runner prints no other field. */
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
