/**
 * Resolves a pod's runtime handler, and checks that the node supports the isolation that the pod requires.
 */
import { runtimeClasses } from '../../lib/api/node/runtime-class.ts'
import type { KubeletPod } from './pod.ts'
import { hasFeature } from '../runtime/oci-runtime.ts'
import type { WorkerContext } from './worker-context.ts'

/**
 * Returns the handler of the pod's RuntimeClass, or '' if it has none.
 * @throws Error if the node cannot meet the pod's requirements
 */
export async function runtimeHandlerOf(
  { client, host }: Pick<WorkerContext, 'client' | 'host'>,
  { spec }: Pick<KubeletPod, 'spec'>,
  signal: AbortSignal,
): Promise<string> {
  if (spec.hostUsers === false && !hasFeature(await host.runtime.info(), 'userNamespaces'))
    throw new Error(
      'this node does not support hostUsers: false, which needs the built-in runtime, root and Linux 6.3',
    )
  if (!spec.runtimeClassName) return ''
  const { handler } = await client.resource(runtimeClasses).get(spec.runtimeClassName, { signal })
  const { handlers } = await host.runtime.info()
  // A runtime that does not list its handlers rejects an unknown one when the sandbox is created.
  if (handlers.length === 0 || handlers.includes(handler)) return handler
  const known = handlers.filter((name) => name !== '').join(', ')
  throw new Error(
    `no runtime for "${handler}" is configured on this node: it has ${known || 'only the default runtime'}`,
  )
}
