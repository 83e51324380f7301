/** The port and the HTTP request of a probe or hook. Pure. */
import type { Container, HTTPGetAction } from '../../lib/api/types.ts'
import { formatAddress } from '../../lib/platform/network.ts'
import { ContainerConfigError } from '../containers/environment.ts'
import type { PodHttpRequest } from '../network/pod-network.ts'

/** @throws ContainerConfigError when no port of the container has the action's name */
export function httpRequestOf(
  { path = '', port, scheme = 'HTTP', host, httpHeaders = [] }: HTTPGetAction,
  target: { readonly container: Container; readonly podIP: string; readonly userAgent: string },
): Pick<PodHttpRequest, 'url' | 'headers'> {
  const address = formatAddress({ host: host || target.podIP, port: resolvePort(port, target.container) })
  const own = new Map<string, string | string[]>()
  for (const { name, value } of httpHeaders) {
    const key = name.toLowerCase()
    const earlier = own.get(key)
    own.set(key, earlier === undefined || key === 'host' ? value : [earlier, value].flat())
  }
  const all = {
    'user-agent': target.userAgent,
    accept: '*/*',
    connection: 'close',
    ...Object.fromEntries(own),
  }
  // An empty value removes a default header.
  const headers = Object.entries(all).filter(
    ([name, value]) => value !== '' || !/^(user-agent|accept|host)$/.test(name),
  )
  return {
    url: `${scheme.toLowerCase()}://${address}/${path.replace(/^\//, '')}`,
    headers: Object.fromEntries(headers),
  }
}

/** @throws ContainerConfigError when no port of the container has that name */
export function resolvePort(port: number | string, container: Container): number {
  if (typeof port === 'number') return port
  if (/^\d+$/.test(port)) return Number(port)
  const named = container.ports?.find((one) => one.name === port)
  if (named === undefined)
    throw new ContainerConfigError(
      `couldn't find port "${port}" of container ${container.name}: use the name of one of its ports, or a number`,
    )
  return named.containerPort
}
