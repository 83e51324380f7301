/** Causes each event with the commands that a user would type. */
import { processesOfKind } from '../../../cluster/definition/cluster-file.ts'
import { readControlFile } from '../../../cluster/state/directory/control-file.ts'
import { findChildren } from '../../../cluster/host/orphans.ts'
import { defined, unreachable } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { propagationMs } from './model.ts'
import { trafficNowMs } from './oracle.ts'
import type { TrafficEvent } from './scenario.ts'
import { commandTimeoutMs, type TrafficSite } from './site.ts'
import { networkPolicyOf, visitorOf } from './workload.ts'

export async function cause(site: TrafficSite, event: TrafficEvent): Promise<unknown> {
  switch (event.kind) {
    case 'rollout':
      await site.kubectl('rollout restart deployment/server deployment/ingress')
      return site.kubectl('rollout status deployment/server; kubectl rollout status deployment/ingress')
    case 'drain':
      await site.kubectl(`drain ${event.node} --ignore-daemonsets --force`)
      return site.kubectl(`uncordon ${event.node}`)
    case 'restart':
      return restart(site, event.processes, event.hasApi)
    case 'pods-without-proxy':
      return startPodsWithoutProxy(site, event.node)
    case 'upgrade':
      return upgrade(site)
    case 'flush-host':
      return site.except('host is flushed', undefined, () => site.onBridge('nft flush ruleset'))
    case 'flush-node': {
      const namespace = site.network.nodes.find(({ node }) => node === event.node)?.namespace
      const flush = `nsenter --net=/run/netns/${namespace} nft flush ruleset`
      return site.except('node is flushed', event.node, () => site.onBridge(flush))
    }
    case 'add-machine':
      await site.except('machine starts', `n${site.network.nodes.length + 1}`, () => site.skedia('node add'))
      // The new machine gets a server, which its removal must drain.
      return cause(site, { kind: 'rollout' })
    case 'remove-machine':
      return removeMachine(site, `n${site.network.nodes.length}`)
    case 'lose-machine':
      return loseMachine(site, event.node)
    case 'down':
      // No exception is granted here, so traffic must keep working during the pods' grace period.
      await site.skedia('down')
      return site.except('cluster starts', undefined, () => site.up())
    default:
      return unreachable(event)
  }
}

/**
 * Restarts processes. Unless `hasApi` is set, the apiservers are down meanwhile, and all traffic must work
 * again before they return.
 */
async function restart(site: TrafficSite, names: readonly string[], hasApi: boolean): Promise<void> {
  const apiservers = processesOfKind(site.cluster, 'apiserver')
    .map(({ name }) => name)
    .join(' ')
  if (!hasApi) await site.skedia(`kill --no-measure ${apiservers}`)
  const isSupervisor = names.includes('supervisor')
  let started: Promise<unknown> = Promise.resolve()
  const replace = async (): Promise<void> => {
    const before = names.map((name) => defined(pidOf(site, name), `the pid of ${name}`))
    if (isSupervisor) {
      for (const pid of before) site.platform.processes.kill(pid, 'SIGKILL')
    } else {
      await site.skedia(`kill --no-measure ${names.join(' ')}`)
      // The command returns when the processes are ready, which may need the API.
      started = site.skedia(`start --timeout 170 ${names.join(' ')}`)
      started.catch(() => {}) // awaited below
    }
    await site.until(() => names.filter((name, at) => (pidOf(site, name) ?? before[at]) === before[at]))
  }
  // The tunnel into a rootless cluster ends with the supervisor.
  const endsRelay = names.includes('f1') || (isSupervisor && site.scenario.isRootless)
  await (endsRelay ? site.except('relay restarts', undefined, replace) : replace())
  if (!hasApi) {
    await observe(site, 3_000)
    await site.settle()
    await site.skedia(`start --timeout 170 ${apiservers}`)
  }
  await started
}

/**
 * Starts two pods while the node's proxy is down. The proxy has never seen the NetworkPolicy that selects one
 * of them.
 */
async function startPodsWithoutProxy(site: TrafficSite, node: string): Promise<void> {
  const proxy = node.replace('n', 'p')
  const free = `free-${trafficNowMs()}`
  const jailed = `jailed-${trafficNowMs()}`
  const to = defined(site.oracle.running('agent')[0]?.addresses[0], 'an agent')
  await site.skedia(`kill --no-measure ${proxy}`)
  await site.apply([
    networkPolicyOf(jailed),
    visitorOf({ name: jailed, app: jailed, node, word: 'forbidden', to }),
    visitorOf({ name: free, app: free, node, word: 'allowed', to }),
  ])
  await site.until(() => (site.oracle.received.some(({ text }) => text.endsWith(free)) ? [] : [free]))
  const address = await site.kubectl(`wait --for=condition=Ready pod/${free} -o 'jsonpath={.status.podIP}'`)
  await site.onBridge(`busybox nc -w 5 ${address} 80 -e true`)
  await site.skedia(`start --timeout 170 ${proxy}`)
  await site.kubectl(
    `wait --for=condition=Ready pod/${jailed}; kubectl delete --wait=false pod ${free} ${jailed}`,
  )
}

/**
 * Upgrades the cluster. Published ports may fail only from the moment at which the forwarder `f1` is the next
 * process to restart.
 */
async function upgrade(site: TrafficSite): Promise<void> {
  const lastProxy = defined(pidOf(site, `p${site.network.nodes.length}`), 'the pid of a proxy')
  const done = site.skedia('upgrade')
  const isNext = site.until(
    () => (site.platform.processes.find(lastProxy) ? ['the last proxy to stop'] : []),
    commandTimeoutMs,
  )
  await Promise.all([done, isNext.then(() => site.except('relay restarts', undefined, () => done))])
}

async function removeMachine(site: TrafficSite, node: string): Promise<void> {
  await site.kubectl(`drain ${node} --ignore-daemonsets --force`)
  await site.except('machine stops', node, async () => {
    const doomed = site.oracle.running().filter((pod) => pod.node === node)
    for (const pod of doomed) pod.endedMs = trafficNowMs()
    await site.skedia(`node remove ${node}`)
  })
}

/**
 * Powers off a machine. Meanwhile a pod on another machine leaves its Services but keeps answering, like a
 * database's former primary.
 */
async function loseMachine(site: TrafficSite, node: string): Promise<void> {
  const former = site.oracle.running('server').find((pod) => pod.node !== node)
  await site.except('machine stops', node, async () => {
    for (const pod of site.oracle.running()) if (pod.node === node) pod.endedMs = trafficNowMs()
    await site.skedia(`kill --power-off --no-measure ${node}`)
  })
  await site.except('machine is off', node, async () => {
    await observe(site, 3_000)
    if (former) {
      former.withdrawnMs = trafficNowMs()
      await site.kubectl(`label pod ${former.name} member-`)
    }
    await observe(site, propagationMs + 3_000)
    if (former) await site.kubectl(`delete --wait=false pod ${former.name}`)
  })
  await site.except('machine starts', node, () => site.skedia(`start --timeout 170 ${node}`))
}

/** Keeps a fault in place while the clients send. */
function observe({ platform }: TrafficSite, durationMs: number): Promise<void> {
  return sleep(platform.clock, durationMs)
}

function pidOf({ platform, dir }: TrafficSite, name: string): number | undefined {
  if (name === 'supervisor') return readControlFile(platform, dir)?.pid
  return findChildren(platform, dir, (child) => child.name === name)[0]?.pid
}
