/**
 * Assembles and starts an API server. It serves requests as soon as it listens, and `/readyz` passes once
 * bootstrap has completed in the background.
 *
 * All persistent state is in the store, so a replica can safely crash at any time.
 */
import { servedKinds } from '../lib/api/catalog.ts'
import { defaultFeatures } from '../lib/api/features.ts'
import type { GroupVersionKind } from '../lib/api/meta/schema.ts'
import { createZPages } from '../lib/api/z-pages.ts'
import { messageOf } from '../lib/platform/assert.ts'
import { sleep } from '../lib/platform/clock.ts'
import { Backoff, backoffs } from '../lib/platform/timeouts/liveness.ts'
import type { HttpClient, HttpHandler, Listener, TlsIdentity } from '../lib/platform/network.ts'
import type { Platform } from '../lib/platform/platform.ts'
import { TaskGroup } from '../lib/platform/async/tasks.ts'
import { createAdmission } from './admission/catalog.ts'
import { Aggregator } from './aggregation/aggregator.ts'
import { Auditor } from './audit/audit.ts'
import { createLogSink } from './audit/log-sink.ts'
import { WebhookSink } from './audit/webhook-sink.ts'
import { Authenticator } from './authn/authenticator.ts'
import { storedBoundObjects } from './authn/bound-objects.ts'
import { createAuthentication, listenerTls } from './authn/catalog.ts'
import { ExternalSigner } from './authn/external-signer.ts'
import { ServiceAccountTokens } from './authn/service-account-tokens.ts'
import { localSigner, type TokenSigner } from './authn/token-signer.ts'
import { cachedRbacObjects } from './authz/cached-rbac.ts'
import { createAuthorizer } from './authz/catalog.ts'
import { RbacAuthorizer } from './authz/rbac.ts'
import { bootstrap } from './bootstrap/bootstrap.ts'
import { reconcileFlowObjects } from './bootstrap/flow-control.ts'
import { removeOwnLease, runIdentity } from './bootstrap/identity.ts'
import { defaultCacheLimits } from './cacher/cache-limits.ts'
import { CacherSet } from './cacher/cacher-set.ts'
import type { Apiserver, ApiserverConfig, AuditOptions, FlowLimits } from './config.ts'
import { CustomResources } from './custom-resources/custom-resources.ts'
import { Discovery } from './discovery/discovery.ts'
import { HealthRecord } from './endpoints/health-record.ts'
import { type Documents, serveNonResource } from './endpoints/non-resource.ts'
import { exposeServer } from './endpoints/server-metrics.ts'
import { KindRegistry } from './kind-registry.ts'
import { confirmTerm, withFencedPaths } from './leadership/fenced-requests.ts'
import { askHoldersOnSilence } from './leadership/roll-call.ts'
import { Descriptions } from './openapi/descriptions.ts'
import { OpenApi } from './openapi/openapi.ts'
import type { Parts } from './parts.ts'
import { BodyBudget } from './pipeline/body-budget.ts'
import type { RouteHandler } from './pipeline/exchange.ts'
import { FlowControl } from './pipeline/fairness/flow-control.ts'
import { exposeLevels, observeFlows } from './pipeline/fairness/flow-metrics.ts'
import { Pacer } from './pipeline/fairness/pacer.ts'
import { followFlowConfig } from './pipeline/fairness/stored-flows.ts'
import { createHandler } from './pipeline/handler.ts'
import { withIsolationCheck } from './pipeline/isolation.ts'
import { withOffloading } from './side-route.ts'
import { createHooks } from './registry/hook-catalog.ts'
import { reclaimingSpace, runCompactor } from './storage/compactor.ts'
import { EventLeases } from './storage/event-leases.ts'
import type { Kms } from './storage/kms.ts'
import { measuredStore } from './storage/measured-store.ts'
import { ObjectStorage } from './storage/object-storage.ts'
import { RevisionReader } from './storage/revision-reader.ts'
import { createTransformer, type ValueTransformer } from './storage/value-transformer.ts'
import { serveUpgrade } from './subresources/upgrade.ts'
import { resourceOfKind, withCurrentApis } from './unknown-apis.ts'
import { isInstalled, serveResource } from './resource-route.ts'
import { serviceResolver } from './webhooks/service-address.ts'
import { WebhookClient } from './webhooks/webhook-client.ts'

const requestTimeoutMsDefault = 60_000
const flowLimitsDefault: FlowLimits = { readsMax: 400, writesMax: 200 }
/** Smaller responses are not worth compressing. The threshold matches upstream. */
const gzipAboveBytes = 128 * 1024
const compactionIntervalMsDefault = 5 * 60_000
/** As upstream. A busy kubelet can take many seconds to complete a TLS handshake. */
const kubeletConnectTimeoutMs = 30_000

/**
 * Starts one replica. On failure, nothing is left running.
 * @throws NetworkError if an address cannot be bound; RangeError if the Service CIDR is invalid
 */
export async function startApiserver(platform: Platform, config: ApiserverConfig): Promise<Apiserver> {
  const log = platform.log.child({ apiserver: config.name })
  const tasks = new TaskGroup((error, name) => log.error('a background task failed', { task: name, error }))
  try {
    const parts = buildParts({ ...platform, log }, config, tasks)
    // Fails if an external signer is out of reach.
    await parts.tokens.signer.lifetimeSecondsMax()
    const auditor = config.audit && auditorOf(parts.platform, config.audit)
    const handler = withFencedPaths(handlerOf(parts, auditor), () => parts.peers.canAllFence)
    const listeners = await listenAll(parts, handler)
    startTasks(parts)
    return componentOf(parts, listeners, auditor)
  } catch (error) {
    await tasks.close()
    throw error
  }
}

/** Routes resource and non-resource requests. */
export function routeHandlerOf(parts: Parts): RouteHandler {
  const { platform, config, kinds } = parts
  const documents: Documents = {
    discovery: new Discovery(platform.crypto, addressText(config), kinds, parts.aggregator),
    openApi: new OpenApi(
      platform.crypto,
      parts,
      config.descriptions && new Descriptions(config.descriptions),
    ),
    zPages: createZPages({
      component: 'kube-apiserver',
      features: parts.features,
      args: config.args,
      paths: ['/healthz', '/livez', '/metrics', '/readyz', '/version'],
      clock: platform.clock,
    }),
  }
  return withCurrentApis(parts, (exchange) => {
    const remote = parts.aggregator.find(exchange.info.path)
    if (remote)
      return confirmTerm(parts.storage.terms, exchange.http).then(() =>
        parts.aggregator.serve(exchange, remote),
      )
    return exchange.info.isResource
      ? serveResource(parts, exchange)
      : serveNonResource(parts, documents, exchange)
  })
}

function auditorOf(platform: Platform, { policy, log, webhook }: AuditOptions): Auditor {
  const sinks = [
    ...(log ? [createLogSink(platform, log)] : []),
    ...(webhook ? [new WebhookSink(platform, webhook)] : []),
  ]
  return new Auditor({ clock: platform.clock, metrics: platform.metrics, policy, sinks })
}

function handlerOf(parts: Parts, auditor: Auditor | undefined): HttpHandler {
  const { platform, config } = parts
  const here = routeHandlerOf(parts)
  exposeServer(parts)
  return createHandler({
    clock: platform.clock,
    log: platform.log,
    random: platform.random.fork('audit-id'),
    metrics: platform.metrics,
    authenticator: new Authenticator(parts.authentication),
    authorizer: parts.authorizer,
    hasConstraints: parts.features.gates.ConstrainedImpersonation,
    auditor,
    flow: flowControlOf(parts),
    pacer: parts.pacer,
    bodies: new BodyBudget(),
    requestTimeoutMs: timeoutMsOf(config),
    isInstalled: (info) => isInstalled(parts, info),
    route: withIsolationCheck(parts, config.side ? withOffloading(parts, config.side, here) : here),
    routeUpgrade: withCurrentApis(parts, (exchange) => {
      const remote = parts.aggregator.find(exchange.info.path)
      return remote ? parts.aggregator.serveUpgrade(exchange, remote) : serveUpgrade(parts, exchange)
    }),
  })
}

function timeoutMsOf(config: ApiserverConfig): number {
  return config.requestTimeoutMs ?? requestTimeoutMsDefault
}

function flowControlOf({ platform, config, cachers, kinds, pacer }: Parts): FlowControl {
  const { clock, metrics } = platform
  const { readsMax, writesMax } = config.flowLimits ?? flowLimitsDefault
  const flow = new FlowControl({
    clock,
    pacer,
    observer: observeFlows(clock, metrics),
    config: followFlowConfig(cachers, readsMax + writesMax),
    objectCount: ({ group, version, resource }) => {
      const kind = kinds.find(group, version, resource)
      return kind && cachers.started().get(kind.storagePath)?.objectCount
    },
    waitMsMax: timeoutMsOf(config) / 4,
  })
  exposeLevels(metrics, flow)
  const overloaded = metrics.gauge({
    name: 'skedia_apiserver_overloaded',
    help: '1 while requests arrive faster than they are served.',
  })
  metrics.collect(() => overloaded.set(Number(pacer.isOverloaded)))
  return flow
}

/** Builds the dependencies shared by all requests. */
export function buildParts(platform: Platform, config: ApiserverConfig, tasks: TaskGroup): Parts {
  const { clock, metrics } = platform
  const { features = defaultFeatures } = config
  const store = measuredStore(config.store, clock, metrics, reclaimingSpace(platform, config.store, tasks))
  const transformer = config.encryption && createTransformer(platform, config.encryption)
  const storage = new ObjectStorage(clock, store, `${config.name}@${addressText(config)}`, transformer)
  const revisions = new RevisionReader(store)
  const limits = config.cacheLimits ?? defaultCacheLimits
  const cachers = new CacherSet(platform, store, revisions, tasks, { transformer, limits })
  const rbac = new RbacAuthorizer(cachedRbacObjects(cachers))
  const tokens = new ServiceAccountTokens(
    { clock, crypto: platform.crypto, random: platform.random.fork('token-ids') },
    {
      signer: startSigner(platform, config, tasks),
      issuer: config.serviceAccountIssuer,
      extendsExpiration: config.extendsTokenExpiration,
      audiences: config.apiAudiences ?? [config.serviceAccountIssuer],
    },
    storedBoundObjects(storage),
  )
  const random = platform.random.fork('registry')
  const hooks = createHooks({ ...config, features, storage, clock, random, log: platform.log })
  const { signal } = tasks
  const authentication = createAuthentication(
    { ...platform, storage, serviceAccounts: tokens, apiAudiences: tokens.audiences, signal },
    config.authentication ?? {},
  )
  const authorizer = createAuthorizer({ ...platform, rbac, cachers, signal }, config.authorization)
  const kinds = new KindRegistry(servedKinds(features, config.runtimeConfig))
  const resolve = serviceResolver({ storage, cachers }, random)
  const webhooks = new WebhookClient({ network: platform.network, clock, resolve })
  const looks = { features, storage, cachers, clock, random, rbac, authorizer, options: config.admission }
  const findResource = (kind: GroupVersionKind) => resourceOfKind(parts, kind, signal)
  const admission = createAdmission({ ...looks, kinds, findResource, webhooks, log: platform.log, metrics })
  const dial = (tls: Partial<TlsIdentity>): HttpClient =>
    platform.network.httpClient({ tls, connectTimeoutMs: kubeletConnectTimeoutMs })
  const leases = new EventLeases(clock, store)
  const registry = { features, clock, random, storage, cachers, leases, admission, hooks }
  const sources = { storage, revisions, cachers }
  const parts: Parts = {
    platform,
    config,
    features,
    tasks,
    kmsPlugins: startPlugins(transformer, tasks),
    kinds,
    customResources: new CustomResources({ ...sources, platform, tasks, kinds, registry, webhooks }),
    store,
    ...sources,
    registry,
    kubelets: dial(config.kubeletClientTls),
    proxyClient: dial({ isUnverified: true }),
    webhooks,
    aggregator: new Aggregator({ ...sources, platform, registry, resolve, proxyTls: config.proxyClientTls }),
    tokens,
    authentication,
    rbac,
    authorizer,
    pacer: new Pacer(clock),
    readiness: { isBootstrapped: false, isShuttingDown: false },
    peers: { canAllFence: true },
    health: new HealthRecord(metrics.another()),
  }
  return parts
}

function startSigner(
  platform: Platform,
  { serviceAccountKey: key }: ApiserverConfig,
  tasks: TaskGroup,
): TokenSigner {
  if (!('signerSocket' in key)) return localSigner(platform.crypto, key)
  const signer = new ExternalSigner(platform, key.signerSocket)
  tasks.run('token signer', (signal) => signer.run(signal))
  return signer
}

function startPlugins(transformer: ValueTransformer | undefined, tasks: TaskGroup): readonly Kms[] {
  const plugins = transformer?.plugins ?? []
  for (const plugin of plugins) tasks.run('KMS plugin', (signal) => plugin.run(signal))
  return plugins
}

function addressText(config: ApiserverConfig): string {
  return `${config.advertiseAddress.host}:${config.advertiseAddress.port}`
}

async function listenAll(
  { platform, config, pacer }: Parts,
  handler: HttpHandler,
): Promise<readonly Listener[]> {
  const tls = listenerTls(config.tls, config.authentication ?? {})
  const listeners: Listener[] = []
  const onConnection = (): void => pacer.noteConnection()
  try {
    for (const address of config.bindAddresses)
      listeners.push(
        await platform.network.listenHttp({ address, tls, handler, gzipAboveBytes, onConnection }),
      )
    return listeners
  } catch (error) {
    await Promise.all(listeners.map((listener) => listener.close()))
    throw error
  }
}

function startTasks(parts: Parts): void {
  const { tasks, platform, config, store } = parts
  tasks.run('bootstrap', async (signal) => {
    await bootstrapUntilDone(parts, signal)
    await Promise.all([runIdentity(parts, signal), reconcileFlowObjects(parts, signal)])
  })
  askHoldersOnSilence(parts)
  tasks.run('custom resources', (signal) => parts.customResources.run(signal))
  tasks.run('aggregated APIs', (signal) => parts.aggregator.run(signal))
  const intervalMs = config.compactionIntervalMs ?? compactionIntervalMsDefault
  tasks.run('compactor', (signal) => runCompactor(platform, { store, intervalMs }, signal))
}

async function bootstrapUntilDone(parts: Parts, signal: AbortSignal): Promise<void> {
  const { clock, log } = parts.platform
  const backoff = new Backoff(backoffs.reconnect)
  while (!signal.aborted) {
    try {
      await bootstrap(parts)
      parts.readiness.isBootstrapped = true
      log.info('bootstrap complete')
      return
    } catch (error) {
      log.info('bootstrap failed, retrying', { error: messageOf(error) })
      await sleep(clock, backoff.nextMs(), signal)
    }
  }
}

function componentOf(parts: Parts, listeners: readonly Listener[], auditor: Auditor | undefined): Apiserver {
  let closing: Promise<void> | undefined
  const close = async () => {
    parts.readiness.isShuttingDown = true
    await removeOwnLease(parts)
    await parts.tasks.close()
    await Promise.all(listeners.map((listener) => listener.close()))
    await auditor?.close()
    parts.kubelets.close()
    parts.proxyClient.close()
    parts.webhooks.close()
    parts.aggregator.close()
  }
  return {
    addresses: listeners.map((listener) => listener.address),
    isReady: () => parts.readiness.isBootstrapped && !parts.readiness.isShuttingDown,
    stall: () =>
      parts.readiness.isBootstrapped && parts.store.isConnected?.() === false
        ? 'no store member responds to it'
        : undefined,
    isOverloaded: () => parts.pacer.isOverloaded,
    close: () => {
      closing ??= close()
      return closing
    },
  }
}
