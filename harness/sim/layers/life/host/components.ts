/**
 * Runs the components that a simulated supervisor starts. In the layers that use cheap stand-ins, only store
 * members are real. An apiserver's stand-in is a store client that writes continuously, and the other
 * stand-ins only report their health.
 */
import type { Command } from 'commander'
import * as apiserver from '../../../../../apiserver/main.ts'
import * as front from '../../../../../cluster/network/load-balancer/main.ts'
import * as controllers from '../../../../../controllers/main.ts'
import * as kubelet from '../../../../../kubelet/main.ts'
import * as proxy from '../../../../../addons/proxy/main.ts'
import * as scheduler from '../../../../../scheduler/main.ts'
import * as store from '../../../../../store/main.ts'
import { defined } from '../../../../../lib/platform/assert.ts'
import { sleep } from '../../../../../lib/platform/clock.ts'
import { type HttpRequest, type HttpResponse } from '../../../../../lib/platform/network.ts'
import type { SimHostProcess } from './host.ts'
import type { LifeLedger } from '../../../../workloads/life/ledger.ts'
import {
  type ComponentPlatform,
  type EntryPoint,
  parseFlags,
} from '../../../../../lib/component/entry-point.ts'
import {
  type RunningComponent,
  runComponent as runWithHealth,
} from '../../../../../lib/component/run-component.ts'
import type { Platform } from '../../../../../lib/platform/platform.ts'

type Starter = (
  platform: ComponentPlatform,
  argv: readonly string[],
  process: SimHostProcess,
) => Promise<void>
/** The function that starts each component, by the first word of its command line. */
export type Starters = Readonly<Record<string, Starter>>

const writeEveryMs = 400

/** The counterpart of `cli/component-command.ts`. */
export async function runSimulatedComponent(
  process: SimHostProcess,
  [kind = '', ...argv]: readonly string[],
  starters: Starters,
): Promise<void> {
  const platform: ComponentPlatform = {
    ...process.platform,
    ...{ env: {}, cwd: '/', root: '/skedia', openLog: () => {}, setUmask: () => {} },
    untilStopRequested: () => new Promise((resolve) => (process.onTerminate = () => resolve(undefined))),
  }
  await defined(starters[kind], `the command ${kind}`)(platform, argv, process)
  process.end(0)
}

export const runMember: Starter = (platform, argv, process) =>
  store.run(platform, argv, (config) => ({
    ...config,
    backend: process.platform.backendAt(config.dataDir),
    raftTuning: { ...config.raftTuning, walSegmentBytes: 64 * 1024 },
  }))

export function standIns(ledger: Pick<LifeLedger, 'write'>): Starters {
  const idle = async () => ({})
  const leading = async () => ({ isLeading: () => true })
  return {
    store: runMember,
    apiserver: standIn(apiserver, (platform, command) => startWriter(platform, command.opts(), ledger)),
    'controller-manager': standIn(controllers, leading),
    scheduler: standIn(scheduler, leading),
    kubelet: standIn(kubelet, idle),
    proxy: standIn(proxy, idle),
    front: standIn(front, idle),
  }
}

/** Creates a stand-in that accepts the real component's flags and serves its health endpoint. */
function standIn(
  { defineFlags }: EntryPoint,
  start: (platform: Platform, command: Command) => Promise<Partial<RunningComponent>>,
): Starter {
  return (platform, argv, { name }) => {
    const command = parseFlags(defineFlags, argv)
    return runWithHealth(platform, {
      name,
      flags: command.opts(),
      start: async (platform) => ({ close: async () => {}, ...(await start(platform, command)) }),
    })
  }
}

async function startWriter(
  platform: Platform,
  flags: apiserver.ApiserverFlags,
  ledger: Pick<LifeLedger, 'write'>,
): Promise<Partial<RunningComponent>> {
  const { clock, network } = platform
  const { store, tls, bindAddresses } = apiserver.apiserverConfigOf(platform, flags)
  let isReady = false
  const handler = { request: async (request: HttpRequest) => respond(request, isReady) }
  for (const address of bindAddresses) await network.listenHttp({ address, tls, handler })
  void (async () => {
    for (;;) {
      isReady = await ledger.write(store)
      await sleep(clock, writeEveryMs)
    }
  })()
  return { isReady: () => isReady }
}

/** The API of a stand-in apiserver: every node is Ready, has no pods, and can be changed or deleted. */
function respond({ url }: HttpRequest, isReady: boolean): HttpResponse {
  const conditions = [{ type: 'Ready', status: 'True' }]
  const nodes = Array.from({ length: 12 }, (_, at) => ({
    metadata: { name: `n${at + 1}` },
    status: { conditions },
  }))
  const body = { metadata: {}, items: url.split('?')[0] === '/api/v1/nodes' ? nodes : [] }
  return {
    status: isReady ? 200 : 503,
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  }
}
