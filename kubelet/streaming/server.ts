/**
 * The kubelet's HTTPS server: logs, exec, attach, port-forward, metrics and health. Every request is
 * authenticated and authorized through the apiserver, except for the apiserver's own.
 */
import { pods } from '../../lib/api/core/pod.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { storagePath } from '../../lib/api/storage/csi-calls.ts'
import { createZPages, type ZPages } from '../../lib/api/z-pages.ts'
import { DelegatedAuth } from '../../lib/client/index.ts'
import { parseTime } from '../../lib/platform/clock.ts'
import type { HttpRequest, HttpResponse, HttpUpgrade, Listener } from '../../lib/platform/network.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { containerIdText } from '../containers/container-status.ts'
import type { PodConnection } from '../network/pod-network.ts'
import type { PodManager } from '../pods/pod-manager.ts'
import { allContainersOf } from '../pods/pod-model.ts'
import { type ContainerRecord, RuntimeError } from '../runtime/oci-runtime.ts'
import { serveDriverCall } from '../volumes/driver-calls.ts'
import { findContainerStatus } from '../pods/pod-events.ts'
import type { HostProcesses } from '../static/host-processes.ts'
import type { Stats } from '../stats/stats.ts'
import type { WorkerContext } from '../pods/worker-context.ts'
import { configz, nodeLogs, runningPods } from './introspection.ts'
import { LogSource } from './logs.ts'
import { isEnabled, wantedStreams } from './command-streams.ts'
import { permissionsFor } from './permissions.ts'
import { PodGone } from './port-forward.ts'
import { portsOf } from './port-channels.ts'
import { relayStream } from './relay.ts'
import { serveAttach, serveExec } from './remote-command.ts'
import { type UpgradeRefusal, upgradeCommand, upgradeLog, upgradePortForward } from './upgrades.ts'
import { textResponse } from '../../lib/platform/connections/http-responses.ts'

export interface ServerOptions {
  readonly context: WorkerContext
  readonly manager: PodManager
  readonly port: number
  readonly tasks: TaskGroup
  readonly stats: Stats
  readonly hostProcesses: HostProcesses | undefined
}

/** A connection upgrade request. */
interface UpgradeRequest {
  /** Namespace, pod and, except for port-forward, container. */
  readonly path: readonly string[]
  readonly query: URLSearchParams
  readonly request: HttpRequest
}

type Found = { readonly record: ContainerRecord } | { readonly refusal: HttpResponse }

/** The common name of the apiserver's client certificate. It has no RBAC bindings. */
const apiServer = 'kube-apiserver-kubelet-client'

/** @throws NetworkError if the port is in use */
export async function startServer(options: ServerOptions): Promise<Listener> {
  const { context, port } = options
  const { config, platform } = context
  const server = new KubeletServer(options)
  return await platform.network.listenHttp({
    address: { host: config.address, port },
    tls: config.serverTls,
    handler: {
      request: (request) => server.handle(request),
      upgrade: (request) => server.upgrade(request),
    },
  })
}

function json(value: object): HttpResponse {
  return { status: 200, headers: { 'content-type': 'application/json' }, body: stringifyJson(value) }
}

function podList(items: readonly object[]): HttpResponse {
  return json({ apiVersion: pods.version, kind: 'PodList', metadata: {}, items })
}

class KubeletServer {
  readonly #context: WorkerContext
  readonly #manager: PodManager
  readonly #tasks: TaskGroup
  readonly #stats: Stats
  readonly #auth: DelegatedAuth
  readonly #zPages: ZPages
  readonly #hostProcesses: HostProcesses | undefined

  constructor(options: ServerOptions) {
    this.#context = options.context
    this.#manager = options.manager
    this.#tasks = options.tasks
    this.#auth = new DelegatedAuth(options.context.platform, options.context.client)
    const { features, config, platform } = options.context
    const paths = ['/configz', '/healthz', '/metrics']
    this.#zPages = createZPages({
      component: 'kubelet',
      features,
      args: config.args,
      paths,
      clock: platform.clock,
    })
    this.#stats = options.stats
    this.#hostProcesses = options.hostProcesses
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    const url = new URL(request.url, 'https://kubelet')
    const refusal = await this.#authorize(request, url)
    if (refusal !== undefined) return refusal
    const [, route, ...rest] = url.pathname.split('/')
    const { config, host, platform } = this.#context
    switch (route) {
      case 'containerLogs':
        return await this.#logs(rest.map(decodeURIComponent), url.searchParams, request.signal)
      case storagePath:
        return await serveDriverCall(request, (call, signal) => this.#context.storage.call(call, signal))
      case 'healthz':
        return textResponse(200, 'ok')
      case 'pods':
        return podList(this.#manager.pods)
      case 'runningpods':
        return podList(runningPods(await host.runtime.list()))
      case 'configz':
        return json(configz(config))
      case 'logs':
        return (
          nodeLogs(platform.files, config.rootDir, rest) ?? textResponse(404, `no such log: ${url.pathname}`)
        )
      default:
        return (
          this.#zPages(url.pathname, request.headers['accept']) ??
          (await this.#stats.serve(url.pathname)) ??
          textResponse(404, `no such path: ${url.pathname}`)
        )
    }
  }

  async upgrade(request: HttpRequest): Promise<HttpResponse | HttpUpgrade> {
    const url = new URL(request.url, 'https://kubelet')
    const refusal = await this.#authorize(request, url)
    if (refusal !== undefined) return refusal
    const [, route, ...rest] = url.pathname.split('/')
    const path = rest.map(decodeURIComponent)
    const found = await this.#upgrade(route, { path, query: url.searchParams, request }).catch(
      (error: unknown) => {
        if (error instanceof RuntimeError) return textResponse(500, error.message)
        throw error
      },
    )
    if (found === undefined) return textResponse(404, `${url.pathname} does not support connection upgrades`)
    return 'message' in found ? textResponse(found.status, found.message) : found
  }

  async #upgrade(
    route: string | undefined,
    upgrade: UpgradeRequest,
  ): Promise<HttpResponse | HttpUpgrade | UpgradeRefusal | undefined> {
    switch (route) {
      case 'exec':
        return await this.#exec(upgrade)
      case 'attach':
        return await this.#attach(upgrade)
      case 'portForward':
      case 'portforward':
        return await this.#portForward(upgrade)
      case 'containerLogs': {
        const log = await this.#log(upgrade.path, upgrade.query)
        if ('refusal' in log) return log.refusal
        const result = upgradeLog(upgrade.request, log.source)
        if ('message' in result) log.source.cancel()
        return result
      }
      default:
        return undefined
    }
  }

  async #portForward({
    path,
    query,
    request,
  }: UpgradeRequest): Promise<HttpResponse | HttpUpgrade | UpgradeRefusal> {
    const [namespace = '', name = ''] = path
    const worker = this.#manager.find(namespace, name)
    if (worker === undefined) return this.#noContainers({ namespace, name })
    const { sandbox } = worker
    if (sandbox === undefined)
      return { status: 400, message: `unable to forward port because pod "${name}" is not running` }
    const { signal } = this.#tasks
    const { network, runtime } = this.#context.host
    if ('streamUrl' in runtime)
      return await relayStream({ ...this.#context.platform, runtime }, request, {
        kind: 'port-forward',
        sandboxId: sandbox.id,
        ports: portsOf(query) ?? [],
      })
    const host = sandbox.ip || this.#context.config.address
    const dial = async (port: number, timeoutMs: number): Promise<PodConnection> => {
      // The session can outlive the pod, whose IP is then unreachable or belongs to another pod.
      const isRunning = (await runtime.list(sandbox.podUid)).some(({ state }) => state === 'running')
      if (!isRunning || worker.sandbox?.id !== sandbox.id) throw new PodGone(`pod "${name}" is not running`)
      return await network.dial({ host, port, timeoutMs, signal, inside: sandbox })
    }
    return upgradePortForward(request, query, {
      clock: this.#context.platform.clock,
      dial,
      tasks: this.#tasks,
    })
  }

  async #exec({
    path,
    query,
    request,
  }: UpgradeRequest): Promise<HttpResponse | HttpUpgrade | UpgradeRefusal> {
    const found = await this.#running(path)
    if ('refusal' in found) return found.refusal
    const command = query.getAll('command')
    if (command.length === 0)
      return { status: 400, message: 'you must specify at least 1 command for the container' }
    const wanted = wantedStreams(query)
    const { runtime } = this.#context.host
    if ('streamUrl' in runtime)
      return await relayStream({ ...this.#context.platform, runtime }, request, {
        kind: 'exec',
        id: found.record.id,
        command,
        streams: wanted,
      })
    const session = await runtime.openExec(found.record.id, {
      command,
      hasTty: wanted.tty,
      hasStdin: wanted.stdin,
    })
    const upgrade = upgradeCommand(request, {
      query,
      clock: this.#context.platform.clock,
      signal: this.#tasks.signal,
      serve: (streams) => serveExec(streams, session, { wanted, signal: this.#tasks.signal }),
      abandon: () => session.close(),
    })
    if ('message' in upgrade) session.close()
    return upgrade
  }

  async #attach({
    path,
    query,
    request,
  }: UpgradeRequest): Promise<HttpResponse | HttpUpgrade | UpgradeRefusal> {
    const found = await this.#running(path)
    if ('refusal' in found) return found.refusal
    const { runtime } = this.#context.host
    const { id } = found.record
    const wanted = wantedStreams(query)
    if ('streamUrl' in runtime)
      return await relayStream({ ...this.#context.platform, runtime }, request, {
        kind: 'attach',
        id,
        streams: wanted,
      })
    const worker = this.#manager.find(path[0] ?? '', path[1] ?? '')
    const container = worker && allContainersOf(worker.pod).find((one) => one.name === path[2])
    const hasStdin = container?.stdin === true
    const isStdinOnce = container?.stdinOnce === true
    const logOf = (stream: 'stdout' | 'stderr') =>
      new LogSource(runtime, id, {
        isFollowed: true,
        hasTimestamps: false,
        tailLines: 0,
        limitBytes: undefined,
        sinceMs: undefined,
        stream,
      })
    const stdout = logOf('stdout')
    const stderr = logOf('stderr')
    const log = {
      stdout,
      stderr,
      cancel: () => {
        stdout.cancel()
        stderr.cancel()
      },
    }
    const upgrade = upgradeCommand(request, {
      query,
      clock: this.#context.platform.clock,
      signal: this.#tasks.signal,
      serve: (streams) => serveAttach(streams, { runtime, id, log, hasStdin, isStdinOnce, wanted }),
      abandon: () => log.cancel(),
    })
    if ('message' in upgrade) log.cancel()
    return upgrade
  }

  async #running(path: readonly string[]): Promise<Found> {
    const [namespace = '', name = '', container = ''] = path
    const found = await this.#container(namespace, name, container, false)
    if ('refusal' in found || found.record.state === 'running') return found
    const { exitCode } = found.record
    const why = exitCode === undefined ? 'it is being started' : `it ended with exit code ${exitCode}`
    return { refusal: textResponse(400, `container "${container}" in pod "${name}" is not running: ${why}`) }
  }

  #noContainers(pod: { readonly namespace: string; readonly name: string }): HttpResponse {
    if (this.#hostProcesses?.find(pod) === undefined)
      return textResponse(404, `pod "${pod.namespace}/${pod.name}" not found on this node`)
    return textResponse(
      400,
      `pod "${pod.name}" mirrors a host process: it has no container, and a single log for all restarts. Run tools on the host; docs/guides/etcd.md shows how for etcdctl`,
    )
  }

  async #authorize(request: HttpRequest, url: URL): Promise<HttpResponse | undefined> {
    if (request.peer?.commonName === apiServer) return undefined
    return await this.#auth.check(
      request,
      permissionsFor(this.#context.config.nodeName, request.method, url.pathname),
    )
  }

  async #logs(path: readonly string[], query: URLSearchParams, signal: AbortSignal): Promise<HttpResponse> {
    const log = await this.#log(path, query)
    if ('refusal' in log) return log.refusal
    const { source } = log
    signal.addEventListener('abort', () => source.cancel(), { once: true })
    return { status: 200, headers: { 'content-type': 'text/plain' }, body: source }
  }

  async #log(
    path: readonly string[],
    query: URLSearchParams,
  ): Promise<{ readonly source: LogSource } | { readonly refusal: HttpResponse }> {
    const [namespace = '', name = '', container = ''] = path
    const isPrevious = isEnabled(query, 'previous')
    const options = {
      isFollowed: isEnabled(query, 'follow'),
      hasTimestamps: isEnabled(query, 'timestamps'),
      tailLines: numberOf(query.get('tailLines')),
      limitBytes: numberOf(query.get('limitBytes')),
      sinceMs: this.#since(query),
    }
    const logFile = isPrevious ? undefined : this.#hostProcesses?.find({ namespace, name })?.logFile
    if (this.#hostProcesses !== undefined && logFile !== undefined)
      return { source: new LogSource(this.#hostProcesses, logFile, options) }
    const found = await this.#container(namespace, name, container, isPrevious)
    if ('refusal' in found) return found
    return { source: new LogSource(this.#context.host.runtime, found.record.id, options) }
  }

  #since(query: URLSearchParams): number | undefined {
    const time = query.get('sinceTime')
    if (time !== null) return parseTime(time)
    const seconds = numberOf(query.get('sinceSeconds'))
    return seconds === undefined ? undefined : this.#context.platform.clock.wallMs() - seconds * 1000
  }

  /** Finds a container's latest record, or the previous one. */
  async #container(namespace: string, name: string, container: string, isPrevious: boolean): Promise<Found> {
    const worker = this.#manager.find(namespace, name)
    if (worker === undefined) return { refusal: this.#noContainers({ namespace, name }) }
    const records = await this.#context.host.runtime.list(worker.pod.metadata.uid)
    const own = records
      .filter((record) => record.containerName === container)
      .sort((a, b) => b.attempt - a.attempt)
    // While a container waits for its restart, the previous attempt is the latest one.
    const { state, lastState } = findContainerStatus(worker.status, container) ?? {}
    const previous = own.find((one) => containerIdText(one) === lastState?.terminated?.containerID)
    const record = isPrevious ? previous : own[0]
    if (record !== undefined) return { record }
    if (isPrevious)
      return {
        refusal: textResponse(400, `previous terminated container "${container}" in pod "${name}" not found`),
      }
    const why = state?.waiting?.reason ?? 'ContainerCreating'
    return {
      refusal: textResponse(400, `container "${container}" in pod "${name}" is waiting to start: ${why}`),
    }
  }
}

function numberOf(value: string | null): number | undefined {
  return value === null || !/^\d+$/.test(value) ? undefined : Number(value)
}
