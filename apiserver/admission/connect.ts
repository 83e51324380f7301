/**
 * Admission for CONNECT requests: exec, attach, port-forward and proxy. Plugins receive the query parameters
 * as an options object, such as PodExecOptions. They can reject the request, but mutations are ignored.
 *
 * Source: k8s.io/apiserver pkg/endpoints/handlers/rest.go (ConnectResource).
 */
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { RequestExchange } from '../pipeline/exchange.ts'
import { isTrue } from '../pipeline/request-info.ts'
import type { Admission } from './plugin.ts'

const resourceNames: Readonly<Record<string, string>> = { pods: 'Pod', services: 'Service', nodes: 'Node' }
const optionNames: Readonly<Record<string, string>> = {
  exec: 'ExecOptions',
  attach: 'AttachOptions',
  portforward: 'PortForwardOptions',
  proxy: 'ProxyOptions',
}
const streams = ['stdin', 'stdout', 'stderr', 'tty'] as const

/** Builds the options object from the query parameters. */
export function connectOptions({ info }: Pick<RequestExchange, 'info'>): KubeObject {
  const { query, subresource, resource, rest } = info
  const kind = `${resourceNames[resource] ?? ''}${optionNames[subresource] ?? ''}`
  const flags = streams.filter((name) => isTrue(query.get(name)))
  const container = query.get('container')
  const command = query.getAll('command')
  const ports = query.getAll('ports').flatMap((text) => text.split(',').map(Number))
  return trusted<KubeObject>({
    kind,
    apiVersion: 'v1',
    ...(subresource === 'proxy' ? { path: `/${rest.join('/')}` } : {}),
    ...Object.fromEntries(flags.map((name) => [name, true])),
    ...(container === null ? {} : { container }),
    ...(command.length === 0 ? {} : { command }),
    ...(ports.length === 0 ? {} : { ports }),
  })
}

/** @throws ApiError if a plugin rejects the request */
export async function admitConnect(
  admission: Admission,
  exchange: RequestExchange,
  kind: Kind,
): Promise<void> {
  const { info, user, warnings, annotations } = exchange
  const attributes = {
    operation: 'CONNECT',
    kind,
    subresource: info.subresource,
    namespace: kind.namespaced ? info.namespace : '',
    name: info.name,
    user,
    dryRun: false,
    object: connectOptions(exchange),
    oldObject: undefined,
    warnings,
    annotations,
  } as const
  await admission.mutate(attributes)
  await admission.validate(attributes)
}
