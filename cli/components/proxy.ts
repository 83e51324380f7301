/**
 * `skedia proxy`: one Service proxy, with kube-proxy's flags. Programs the network namespace that it runs in.
 * With `--cluster-dns` it also is the node's name server: both follow the same Services.
 */
import { Option } from 'commander'
import { createInformers } from '../../client/index.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import { createKernelRules, startNetworkPolicies, startProxy } from '../../proxy/index.ts'
import type { Subcommand } from '../subcommand.ts'
import { type ApiAccessFlags, addApiAccessFlags, apiClientFrom } from './api-access.ts'
import { addComponentFlags, type ComponentFlags } from './component-flags.ts'
import { startDnsWith } from './dns.ts'
import { addDnsFlags, type DnsFlags, dnsPort } from './dns-flags.ts'
import { runComponent } from './run-component.ts'

interface ProxyFlags extends ComponentFlags, ApiAccessFlags, DnsFlags {
  readonly hostnameOverride: string
  readonly proxyMode: 'nftables' | 'iptables' | 'ipvs' | 'none'
  readonly clusterCidr?: string
  readonly clusterDns?: string
}

/** The verb. */
export const proxy: Subcommand = {
  define: (command, choose) => {
    addApiAccessFlags(command)
      .requiredOption('--hostname-override <name>', "the Node object's name")
      .addOption(
        new Option('--proxy-mode <mode>', 'how Services get into the kernel; none: not at all')
          .choices(['nftables', 'iptables', 'ipvs', 'none'])
          .default('nftables'),
      )
      .option('--cluster-cidr <cidr>', 'traffic from elsewhere is masqueraded')
      .option('--cluster-dns <ip>', 'serve names there too: an address that this node has')
      .option('--cluster-domain <domain>', "the cluster's DNS domain", 'cluster.local')
    addComponentFlags(addDnsFlags(command)).action(() =>
      choose((shell) => {
        const flags = command.opts<ProxyFlags>()
        const { clusterDns } = flags
        return runComponent({
          shell,
          name: flags.hostnameOverride.replace(/^n(\d+)$/, 'p$1'),
          flags,
          start: async (platform) => {
            const client = await apiClientFrom(platform, flags, 'skedia-proxy')
            const tasks = new TaskGroup((error) => platform.fatal(error))
            const informers = createInformers(platform, client, tasks)
            const kernel = createKernelRules(platform.processes)
            const running = await startProxy(platform, {
              nodeName: flags.hostnameOverride,
              informers,
              mode: flags.proxyMode,
              clusterCidr: flags.clusterCidr ?? '',
              ownAddresses: clusterDns === undefined ? [] : [clusterDns],
              kernel,
            })
            const dns =
              clusterDns && startDnsWith(platform, flags, { host: clusterDns, port: dnsPort }, informers)
            const policies =
              flags.proxyMode === 'none'
                ? undefined
                : startNetworkPolicies(platform, {
                    nodeName: flags.hostnameOverride,
                    informers,
                    kernel,
                    dnsAddress: clusterDns,
                  })
            informers.start()
            return {
              detail: () => running.health(),
              close: async () => {
                if (dns) await dns.close()
                await policies?.close()
                await running.close()
                await tasks.close()
                client.close()
              },
            }
          },
        })
      }),
    )
  },
}
