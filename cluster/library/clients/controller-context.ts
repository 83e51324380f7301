/** Informers and work queues for a controller written in JavaScript, inside a test or as its own program. */
import { readFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Resource } from '../../../lib/api/kind.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import type { Persisted } from '../../../lib/api/persisted.ts'
import {
  type ComponentClient,
  type ApiObject,
  Cache,
  type ClientPlatform,
  createApiClient,
  type InformerScope,
  type ListOptions,
  parseKubeconfig,
  runReflector,
  WorkQueue,
} from '../../../lib/client/index.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { decodeTextFile } from '../../../lib/platform/encoding/text-encoding.ts'
import { publicClient } from './object-client.ts'
import type { ControllerContext } from './types.ts'

/** Connects a controller to the cluster of a kubeconfig that has a client certificate or a token. */
export async function connectController(
  kubeconfigPath: string,
): Promise<ControllerContext & { close(): Promise<void> }> {
  const { createNodePlatform } = await import('../../../lib/platform/node/platform.ts')
  const platform = createNodePlatform({ component: 'controller' })
  const readFile = (path: string): string =>
    decodeTextFile(readFileSync(resolve(dirname(kubeconfigPath), path)))
  const { server, tls, token } = await parseKubeconfig(decodeTextFile(readFileSync(kubeconfigPath)), {
    readFile,
  })
  const bearerToken = token === undefined ? undefined : () => token
  const client = createApiClient(platform, { servers: [server], tls, bearerToken, userAgent: 'controller' })
  const log = (line: string): void => platform.log.info(line)
  const tasks = new TaskGroup((error) => log(messageOf(error)))
  const close = (): Promise<void> => tasks.close().finally(() => client.close())
  return { ...createControllerContext(platform, { client, tasks, log }), close }
}

export function createControllerContext(
  platform: ClientPlatform,
  {
    client,
    tasks,
    log,
  }: { readonly client: ComponentClient; readonly tasks: TaskGroup; log(line: string): void },
): ControllerContext {
  const { clock } = platform
  const informer = async <T extends ApiObject>(
    resource: Resource<T>,
    scope: InformerScope = {},
  ): Promise<Cache<Persisted<T>>> => {
    const { namespace, ...selectors } = scope
    const synced = Promise.withResolvers<void>()
    const onHandlerError = (error: unknown): void => log(`informer handler failed: ${messageOf(error)}`)
    const target = new Cache<Persisted<T>>({ onSynced: synced.resolve, onHandlerError })
    const objects = client.resource(resource, namespace)
    const list = (options?: ListOptions) =>
      objects.list(target.hasSynced() || options?.continue ? options : { ...options, resourceVersion: '0' })
    const resourceVersionOf = ({ metadata }: Persisted<T>): string => metadata.resourceVersion
    const options = {
      name: resource.resource,
      client: { ...objects, list },
      selectors,
      target,
      resourceVersionOf,
    }
    tasks.run('informer', (signal) => runReflector(platform, options, signal))
    await synced.promise
    return target
  }
  const workQueue: ControllerContext['workQueue'] = (reconcile) => {
    const queue = new WorkQueue({ clock, name: 'controller' })
    tasks.signal.addEventListener('abort', () => queue.close())
    tasks.run('worker', async () => {
      for (let key = await queue.next(); key !== undefined; key = await queue.next()) {
        try {
          await reconcile(key)
          queue.forget(key)
        } catch (error) {
          log(`failed to reconcile ${key}: ${messageOf(error)}`)
          queue.addRateLimited(key)
        }
        queue.done(key)
      }
    })
    return queue
  }
  return {
    client: publicClient(client),
    signal: tasks.signal,
    informer: (resource, scope) => trusted(informer(trusted<Resource<ApiObject>>(resource), scope)),
    workQueue,
    log,
    sleep: (durationMs) => sleep(clock, durationMs),
  }
}
