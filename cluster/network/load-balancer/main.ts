/**
 * `skedia front`: a TCP load balancer for several apiservers (`--listen-address`), a publisher of the
 * cluster's ports (`--kubeconfig`) and a DNS relay (`--dns-relay`). Each part is optional.
 */

import { CliError } from '../../../lib/component/cli-error.ts'
import { readFlagFile } from '../../../lib/component/flag-file.ts'
import { type LoadBalancer, type LoadBalancerConfig, startLoadBalancer } from './load-balancer.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import type { Address } from '../../../lib/platform/network.ts'
import type { Component, Platform } from '../../../lib/platform/platform.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import {
  addComponentFlags,
  type ComponentFlags,
  parseAddress,
} from '../../../lib/component/component-flags.ts'
import { dnsPort } from '../../../addons/dns/startup/flags.ts'
import { runComponent, type RunningComponent } from '../../../lib/component/run-component.ts'
import { type ComponentPlatform, parseFlags } from '../../../lib/component/entry-point.ts'
import { type Command, InvalidArgumentError } from 'commander'
import { parseIpAddress, parseIpBlock } from '../../../lib/api/meta/ip-address.ts'
import type { Publisher } from './port-publisher.ts'

const readyPollMs = 100

interface FrontFlags extends ComponentFlags {
  readonly listenAddress?: Address
  readonly listenDescriptor?: number
  readonly backends?: readonly Address[]
  readonly caFile?: string
  readonly certFile?: string
  readonly keyFile?: string
  readonly kubeconfig?: string
  readonly master?: readonly string[]
  readonly dnsRelay?: string
  readonly publishAddress: string
  readonly nodeName?: string
  readonly balancerCidr?: string
  readonly bridgeAddress?: string
  readonly stateFile?: string
}

export async function run(platform: ComponentPlatform, argv: readonly string[]): Promise<void> {
  const flags = parseFlags(defineFlags, argv).opts<FrontFlags>()
  const config = loadBalancerConfigOf(platform, flags)
  return runComponent(platform, { name: 'front', flags, start: (platform) => start(platform, flags, config) })
}

async function start(
  platform: Platform,
  flags: FrontFlags,
  config: LoadBalancerConfig | undefined,
): Promise<RunningComponent> {
  const running = config && (await startLoadBalancer(platform, config))
  const closing = new AbortController()
  let started: Publisher | undefined
  const hostServices = untilReady(platform, running, closing.signal)
    .then(async () => {
      started = await startHostServices(platform, flags)
    })
    .catch((error: unknown) => {
      if (!closing.signal.aborted)
        platform.log.error('cannot publish ports or start the DNS relay', {
          error: messageOf(error),
        })
    })
  return {
    close: async () => {
      closing.abort(new Error('the load balancer is shutting down'))
      await hostServices
      await started?.close()
      await running?.close()
    },
    stall: () => {
      const failure = started?.failure()
      return failure && `it cannot write the rules for load balancers (${failure})`
    },
    isReady: () => running?.isReady() ?? true,
    detail: () => running?.describe(),
  }
}

export function defineFlags(command: Command): Command {
  command
    .option('--listen-address <ip:port>', 'address to listen on', parseAddress)
    .option(
      '--listen-descriptor <n>',
      'file descriptor of a listening socket shared with the parent process',
      (text: string) => Number(text),
    )
    .option('--backends <ip:port,…>', 'addresses of the apiservers', (text: string) =>
      text.split(',').map(parseAddress),
    )
    .option('--ca-file <file>', 'CA that verifies the apiservers in /readyz checks')
    .option('--cert-file <file>', 'client certificate for /readyz checks')
    .option('--key-file <file>', 'private key for --cert-file')
    .option('--dns-relay <ip>', "address on which to relay DNS queries to the host's loopback resolver")
    .option('--kubeconfig <file>', 'kubeconfig for watching Services and pods, whose ports it publishes')
    .option('--publish-address <ip>', 'address on which to publish them', '127.0.0.1')
    .option('--node-name <name>', "publish only this node's hostPorts")
    .option(
      '--balancer-cidr <cidr>',
      'addresses of LoadBalancer Services to serve with nftables; needs root',
      parseCidr,
    )
    .option('--bridge-address <ip>', 'address of this host as NetworkPolicies see it', parseIp)
    .option('--state-file <file>', 'file that caches the published ports for API outages')
    .option('--master <url,…>', 'apiservers to use for watching Services', (text: string) => text.split(','))
  return addComponentFlags(command)
}

function parseIp(text: string): string {
  if (!parseIpAddress(text)) throw new InvalidArgumentError('expected an IP address, such as 10.64.0.1.')
  return text
}

function parseCidr(text: string): string {
  if (parseIpBlock(text)?.family !== 'IPv4')
    throw new InvalidArgumentError('expected an IPv4 range, such as 10.64.128.0/17.')
  return text
}

/** Undefined if the flags enable only the other parts. @throws CliError */
function loadBalancerConfigOf({ files }: Platform, flags: FrontFlags): LoadBalancerConfig | undefined {
  const { listenAddress: listen, backends, caFile, certFile, keyFile } = flags
  if (!listen && !backends && (flags.kubeconfig ?? flags.dnsRelay ?? flags.healthzBindAddress))
    return undefined
  if (!listen || !backends || !caFile || !certFile || !keyFile)
    throw new CliError({
      code: 'E_USAGE',
      message:
        'skedia front: a load balancer requires --listen-address, --backends, --ca-file, --cert-file and --key-file',
      fixes: [{ command: 'skedia front --help' }],
    })
  const tls = {
    certificateAuthority: readFlagFile(files, '--ca-file', caFile),
    certificate: readFlagFile(files, '--cert-file', certFile),
    privateKey: readFlagFile(files, '--key-file', keyFile),
  }
  return { listen, descriptor: flags.listenDescriptor, backends, tls }
}

async function untilReady(
  platform: Platform,
  running: LoadBalancer | undefined,
  signal: AbortSignal,
): Promise<void> {
  while (running?.isReady() === false) await sleep(platform.clock, readyPollMs, signal)
}

/** Started only after an apiserver is ready, so that it does not delay the load balancer. */
async function startHostServices(platform: Platform, flags: FrontFlags): Promise<Publisher> {
  const names = await relayNames(platform, flags)
  const ports = await publishPorts(platform, flags)
  return {
    failure: () => ports?.failure(),
    close: async () => {
      for (const service of [names, ports]) await service?.close()
    },
  }
}

async function relayNames(platform: Platform, { dnsRelay }: FrontFlags): Promise<Component | undefined> {
  if (dnsRelay === undefined) return undefined
  const { startRelay } = await import('../../../addons/dns/index.ts')
  return startRelay(platform, { host: dnsRelay, port: dnsPort })
}

async function publishPorts(platform: Platform, flags: FrontFlags): Promise<Publisher | undefined> {
  const { kubeconfig, master, publishAddress: host } = flags
  if (kubeconfig === undefined) return undefined
  const { apiClientFrom } = await import('../../../lib/component/api-access.ts')
  const { createEventRecorder, createInformers } = await import('../../../lib/client/index.ts')
  const { startPortPublisher } = await import('./port-publisher.ts')
  const client = await apiClientFrom(platform, { kubeconfig, ...(master ? { master } : {}) }, 'skedia-front')
  const tasks = new TaskGroup((error) => platform.log.warn('ports are no longer published', { error }))
  const informers = createInformers(platform, client, tasks)
  const events = createEventRecorder(platform, client, { component: 'front' })
  const running = startPortPublisher(platform, { ...flags, informers, events, host })
  informers.start()
  return {
    failure: () => running.failure(),
    close: async () => {
      await running.close()
      await Promise.all([events.close(), tasks.close()])
      client.close()
    },
  }
}
