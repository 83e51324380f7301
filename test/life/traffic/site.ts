/** A cluster on a user's machine, with the workload, its clients and the oracle that watches them. */
import { realpathSync } from 'node:fs'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { endpointSlices } from '../../../lib/api/discovery/endpoint-slice.ts'
import { ApiError } from '../../../lib/api/meta/status.ts'
import { type ComponentClient, createApiClient, createInformers } from '../../../lib/client/index.ts'
import {
  type ClusterFile,
  type ClusterNetwork,
  readClusterFile,
} from '../../../cluster/definition/cluster-file.ts'
import { clusterIdentity } from '../../../cluster/state/pki/identities.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { DeadlineExceeded, sleep } from '../../../lib/platform/clock.ts'
import { NetworkError } from '../../../lib/platform/network.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { ChildProcess } from '../../../lib/platform/processes.ts'
import { stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { type UserMachine, userId } from '../../e2e/host/user-machine.ts'
import { type Exception, exceptions, propagationMs } from './model.ts'
import { trafficNowMs, TrafficOracle } from './oracle.ts'
import { probesOf } from './probes.ts'
import type { TrafficScenario } from './scenario.ts'
import { applicationOf, policiesOf, replicas, visitorOf } from './workload.ts'

const pollMs = 250
const waitTimeoutMs = 90_000
/** An upgrade restarts some twenty processes, one after the other. */
export const commandTimeoutMs = 400_000
const visitMs = 8_000

export class TrafficSite {
  readonly platform: Platform = createNodePlatform({ component: 'traffic', logLevel: 'silent' })
  readonly scenario: TrafficScenario
  readonly oracle: TrafficOracle
  readonly dir: string
  /** How many have been created. */
  visitors = 0
  readonly #machine: UserMachine
  readonly #shared: string
  readonly #tasks = new TaskGroup((error) => this.platform.fatal(error))
  readonly #clients = new Map<string, ChildProcess>()
  #api: ComponentClient | undefined

  constructor(machine: UserMachine, scenario: TrafficScenario) {
    this.#machine = machine
    this.scenario = scenario
    this.dir = `${realpathSync(scenario.isRootless ? machine.home : `${machine.home}/../root`)}/.local/state/skedia/skedia`
    this.#shared = `${machine.home}/shared`
    this.oracle = new TrafficOracle(this.platform.files, this.#shared)
  }

  get cluster(): ClusterFile {
    return defined(readClusterFile(this.platform.files, this.dir), 'the cluster')
  }

  get network(): ClusterNetwork {
    return defined(this.cluster.network, 'a cluster with real containers')
  }

  /** The forbidden requests must first succeed, which shows that only the policies stop them. */
  async open(): Promise<void> {
    await this.#machine.sh('mkdir shared')
    const args = ['-O2', '-static', '-pthread', '-o', `${this.#shared}/agent`, 'test/life/traffic/agent.c']
    await this.platform.processes.run({ command: 'cc', args, timeoutMs: waitTimeoutMs })
    await this.up(`--runtime runc --ip-family dual ${this.scenario.flags}`)
    await this.apply(
      applicationOf(this.scenario.services, { shared: this.#shared, dns: this.network.dnsAddress }),
    )
    const api = await this.#watch()
    await this.settle(false)
    await this.apply(policiesOf(this.scenario.policy, this.network))
    await this.settle()
    this.oracle.beganMs = trafficNowMs()
    this.#tasks.run('visitors', (signal) => this.#sendVisitors(api, signal))
  }

  async close(): Promise<void> {
    for (const client of this.#clients.values()) client.kill('SIGKILL')
    await this.#tasks.close()
    this.#api?.close()
  }

  /** The nodes' network of a rootless cluster ends with the cluster, so its client starts anew. */
  async up(flags = ''): Promise<void> {
    await this.skedia(`up --detach --timeout 170 ${flags}`)
    for (const name of ['host', 'bridge']) {
      const isInside = name === 'bridge' && this.scenario.isRootless
      if (this.#clients.has(name) && !isInside) continue
      this.#clients.get(name)?.kill('SIGKILL')
      const user = [`--reuid=${userId}`, '--regid=skedia-test', '--clear-groups', '--pdeathsig=KILL']
      const agent = [`${this.#shared}/agent`, this.#shared, name]
      const args = [...user, ...(isInside ? [`${this.dir}/run/enter`] : []), ...agent]
      const env = { PATH: '/usr/bin:/bin' }
      this.#clients.set(
        name,
        await this.platform.processes.spawn({ command: 'setpriv', args, env, cwd: '/' }),
      )
    }
  }

  skedia(args: string): Promise<string> {
    return this.#machine.sh(`${this.scenario.isRootless ? '' : 'sudo-'}skedia ${args}`, commandTimeoutMs)
  }

  kubectl(args: string): Promise<string> {
    return this.#machine.sh(`kubectl ${args}`)
  }

  /** Runs a command with privileges in the network namespace that has the cluster's bridge. */
  onBridge(command: string): Promise<string> {
    const enter = this.scenario.isRootless ? `'${this.dir}/run/enter'` : 'sudo'
    return this.#machine.sh(`PATH=$PATH:/usr/sbin; ${enter} ${command}`)
  }

  async apply(items: readonly object[]): Promise<void> {
    const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
    await this.kubectl(`create --validate=false -f - <<'END'\n${list}\nEND`)
  }

  /** Grants an exception during `action`, and after it until its limit or until the traffic has settled. */
  async except(
    kind: Exception['kind'],
    node: string | undefined,
    action: () => Promise<unknown>,
  ): Promise<void> {
    const exception = { kind, node, fromMs: trafficNowMs(), untilMs: Number.POSITIVE_INFINITY }
    this.oracle.history.exceptions.push(exception)
    await action()
    const { limitMs } = exceptions[kind]
    // This part of the limit allows for work, such as starting a process, so it is stretched on a machine
    // that is short of CPU.
    const workMs = Math.min(limitMs, propagationMs)
    exception.untilMs = trafficNowMs() + limitMs - workMs + stretchMs(workMs, this.platform.clock.slowdown())
  }

  /** Waits until exactly the wanted pods run, and every probe has had its normal result since. */
  async settle(hasPolicies = true): Promise<void> {
    const wanted = Object.entries({ server: replicas, ingress: 1, agent: this.network.nodes.length })
    await this.until(() =>
      wanted
        .filter(([app, count]) => this.oracle.running(app).length !== count)
        .map(([app, count]) => `${count} ${app}s`),
    )
    const sinceMs = trafficNowMs()
    await this.until(() => this.oracle.unsettled(sinceMs, hasPolicies))
    for (const one of this.oracle.history.exceptions) one.untilMs = Math.min(one.untilMs, trafficNowMs())
  }

  /** `missing` returns what is still awaited. */
  async until(
    missing: () => readonly string[] | Promise<readonly string[]>,
    timeoutMs = waitTimeoutMs,
  ): Promise<void> {
    for (const deadlineMs = trafficNowMs() + timeoutMs; ; await sleep(this.platform.clock, pollMs)) {
      const left = await missing()
      if (left.length === 0) return
      if (trafficNowMs() > deadlineMs)
        throw new Error(`timed out waiting for ${left.length} conditions: ${left.slice(0, 8).join('; ')}`)
    }
  }

  async #watch(): Promise<ComponentClient> {
    const { platform, oracle } = this
    const tls = clusterIdentity(platform.files, this.dir, 'admin')
    const http = platform.network.httpClient({ tls, connectTimeoutMs: 5_000 })
    const servers = [`https://127.0.0.1:${this.cluster.basePort}`]
    this.#api = createApiClient(platform, { servers, http, userAgent: 'traffic' })
    const informers = createInformers(platform, this.#api, this.#tasks)
    const ofServices = informers.for(services).orEmpty
    const ofSlices = informers.for(endpointSlices).orEmpty
    const note = (): void => oracle.noteSlices(ofSlices.list())
    ofSlices.onChange({ add: note, update: note, delete: note })
    informers.start()
    const balancers = () => ofServices.list().filter(({ status }) => status.loadBalancer?.ingress)
    await this.until(() =>
      balancers().length === this.scenario.services.length ? [] : ['the load balancers'],
    )
    this.#tasks.run('agents', async (signal) => {
      for (let planned = ''; ; await sleep(platform.clock, pollMs, signal)) {
        oracle.collect()
        const running = oracle.running()
        const ids = running.map(({ id }) => id).join()
        if (planned === ids) continue
        planned = ids
        const { nodes } = this.network
        const addressesOf = (name: string) =>
          nodes.flatMap(({ node, address, ipv6 }) => (node === name && ipv6 ? [address, ipv6.address] : []))
        oracle.send(probesOf({ ...this.scenario, pods: running, services: balancers(), addressesOf }))
      }
    })
    return this.#api
  }

  /** Unrelated pods come and go. Every second one is deleted by force, and so outlives its object. */
  async #sendVisitors(api: ComponentClient, signal: AbortSignal): Promise<void> {
    const client = api.resource(pods, 'default')
    const nodes = this.network.nodes.map(({ node }) => node)
    for (let count = 0; ; count += 1) {
      const name = `visitor-${count}`
      const node = nodes[count % nodes.length] ?? ''
      const to = this.oracle.running('agent')[0]?.addresses[0]
      try {
        const { items } = await client.list({ labelSelector: 'app=visitor', signal })
        const gracePeriodSeconds = count % 2
        for (const { metadata } of items) await client.delete(metadata.name, { gracePeriodSeconds, signal })
        if (to)
          await client.create(visitorOf({ name, app: 'visitor', node, word: 'forbidden', to }), { signal })
        this.visitors += Number(to !== undefined)
      } catch (error) {
        // Many events take the API away.
        if (![ApiError, NetworkError, DeadlineExceeded].some((kind) => error instanceof kind)) throw error
      }
      await sleep(this.platform.clock, visitMs, signal)
    }
  }
}
