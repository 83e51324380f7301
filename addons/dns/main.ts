/** Starts a cluster DNS server: in the proxy, as a standby in the kubelet, or alone as `skedia dns`. */
import { createInformers, type Informers } from '../../lib/client/index.ts'
import { type Dns, startDns } from './index.ts'
import type { Address } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { type ApiAccessFlags, addApiAccessFlags, apiClientFrom } from '../../lib/component/api-access.ts'
import { addComponentFlags, type ComponentFlags, parseAddress } from '../../lib/component/component-flags.ts'
import { addDnsFlags, type DnsFlags } from './startup/flags.ts'
import { runComponent, type RunningComponent } from '../../lib/component/run-component.ts'
import { type ComponentPlatform, parseFlags } from '../../lib/component/entry-point.ts'
import type { Command } from 'commander'

interface DnsCommandFlags extends ComponentFlags, ApiAccessFlags, DnsFlags {
  readonly listenAddress: Address
}

export async function run(platform: ComponentPlatform, argv: readonly string[]): Promise<void> {
  const flags = parseFlags(defineFlags, argv).opts<DnsCommandFlags>()
  return runComponent(platform, { name: 'dns', flags, start: (platform) => start(platform, flags) })
}

async function start(platform: Platform, flags: DnsCommandFlags): Promise<RunningComponent> {
  const client = await apiClientFrom(platform, flags, 'skedia-dns')
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const informers = createInformers(platform, client, tasks)
  const running = startDnsWith(platform, flags, flags.listenAddress, informers)
  informers.start()
  return {
    isReady: () => running.isServing(),
    close: async () => {
      await Promise.all([running.close(), tasks.close()])
      client.close()
    },
  }
}

export function defineFlags(command: Command): Command {
  addApiAccessFlags(command)
    .option('--listen-address <ip:port>', 'address to listen on, over UDP and TCP', parseAddress, {
      host: '127.0.0.1',
      port: 5353,
    })
    .option('--cluster-domain <domain>', "the cluster's DNS domain", 'cluster.local')
  return addComponentFlags(addDnsFlags(command))
}

/** Without informers, the server runs as a standby. */
export function startDnsWith(
  platform: Platform,
  flags: DnsFlags & { readonly servesNodeNames?: boolean },
  address: Address,
  informers: Informers | undefined,
): Dns {
  return startDns(platform, {
    address,
    domain: flags.clusterDomain,
    upstreams: flags.dnsUpstream,
    relay: flags.dnsRelay,
    aliases: flags.hostAlias,
    servesNodeNames: flags.servesNodeNames,
    stateFile: flags.dnsStateFile,
    informers,
  })
}
