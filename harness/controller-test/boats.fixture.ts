/** A custom resource, and the parts of the small controllers that the search is tested with. */
import {
  type ControllerContext,
  type ControllerProgram,
  keyOf,
  type Resource,
  resources,
} from '../../cli/exports/index.ts'
import { boatDefinition } from './project/project.fixture.ts'

interface Boat {
  readonly metadata: { readonly name: string }
  readonly spec: { readonly size: number; readonly colour: string }
}

export const boats: Resource<Boat> = {
  group: 'example.com',
  version: 'v1',
  kind: 'Boat',
  resource: 'boats',
  namespaced: true,
}
export const sample = {
  apiVersion: 'example.com/v1',
  kind: 'Boat',
  metadata: { name: 'ida' },
  spec: { size: 1, colour: 'red', hull: 1 },
}
export const common = {
  manifests: [boatDefinition],
  nodes: 0,
  settleMs: 200,
  recoveryMs: 600,
  disableControllers: ['resourcequota'],
}
export const create = {
  name: 'create',
  run: (cluster: { apply(object: object): unknown }) => cluster.apply(sample),
}

export function onBoats(reconcile: (boat: Boat, context: ControllerContext) => unknown): ControllerProgram {
  return async (context) => {
    const cache = await context.informer(boats)
    const queue = context.workQueue(() => Promise.all(cache.list().map((boat) => reconcile(boat, context))))
    cache.onChange({ add: (boat) => queue.add(keyOf(boat)), update: (_, boat) => queue.add(keyOf(boat)) })
  }
}

export function putMap({ client }: ControllerContext, name: string, patch: object): Promise<unknown> {
  const maps = client.resource(resources.configMaps, 'default')
  return maps.get(name).then(
    () => maps.patch(name, patch, { type: 'merge' }),
    () => maps.create({ ...patch, metadata: { ...Reflect.get(patch, 'metadata'), name } }),
  )
}

export function setStatus({ client }: ControllerContext, status: object): Promise<unknown> {
  return client.resource(boats, 'default').patch('ida', { status }, { type: 'merge', subresource: 'status' })
}
