/**
 * Makes the user's HTTP proxy usable for image pulls. Kubelets run in their own network namespaces, where
 * the host's loopback does not exist, so a proxy there is replaced by a port on the cluster's bridge.
 */
import type { Address, Listener } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { isLoopbackAddress } from '../../lib/platform/host/resolver-file.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { ClusterNetwork } from '../definition/cluster-file.ts'
import type { Shell } from '../host/shell.ts'
import { splice } from './load-balancer/splice.ts'

const proxyVariables = ['HTTPS_PROXY', 'https_proxy', 'HTTP_PROXY', 'http_proxy'] as const

const dialTimeoutMs = 5_000

/**
 * Returns the variables that kubelets need in addition to `env`.
 * @param expose makes a loopback address reachable at the bridge's address, and returns the port there
 */
export async function proxyEnvironment(
  env: Shell['env'],
  { bridgeAddress, nodeCidr, podCidr }: ClusterNetwork,
  expose: (address: Address) => Promise<number>,
): Promise<Readonly<Record<string, string>>> {
  if (!proxyVariables.some((name) => env[name])) return {}
  const direct = [env['NO_PROXY'] || env['no_proxy'] || [], nodeCidr, podCidr].flat().join(',')
  const variables: Record<string, string> = { NO_PROXY: direct, no_proxy: direct }
  for (const name of proxyVariables) {
    const value = env[name] ?? ''
    const text = value.includes('://') ? value : `http://${value}`
    if (!URL.canParse(text)) continue
    const url = new URL(text)
    const host = url.hostname.replace(/^\[|\]$/g, '')
    if (host !== 'localhost' && !isLoopbackAddress(host)) continue
    const port = Number(url.port || (url.protocol === 'https:' ? 443 : 80))
    url.host = `${bridgeAddress}:${await expose({ host, port })}`
    variables[name] = url.href
  }
  return variables
}

/** Relays a free port of the bridge to `target`, for nodes only: the proxy may be unauthenticated. */
export function relayForNodes(
  platform: Pick<Platform, 'network'>,
  tasks: TaskGroup,
  { bridgeAddress, nodes }: ClusterNetwork,
  target: Address,
): Promise<Listener> {
  return platform.network.listenBytes({
    address: { host: bridgeAddress, port: 0 },
    onConnection: (client) =>
      tasks.run('proxy relay', async (signal) => {
        try {
          if (!nodes.some(({ address }) => address === client.remote.host)) return
          const proxy = await platform.network.dialBytes({
            address: target,
            timeoutMs: dialTimeoutMs,
            signal,
          })
          await splice(client, proxy, signal)
        } finally {
          client.cancel()
        }
      }),
  })
}
