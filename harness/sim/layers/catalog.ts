/** The layers of the simulation. Each is loaded on demand, because loading costs as much as many runs. */
import type { Mix } from '../../workloads/life/events.ts'
import type { BaseScenario, Layer } from './layer.ts'
import { preloadSupervisor } from './life/host/preload.ts'

export interface SimLayerEntry {
  /** The value of `--layer`, and the `scope` of its scenarios. */
  readonly name: string
  readonly summary: string
  /** The layer's weight when `--time` is divided among layers. */
  readonly share: number
  /** The number of seeds in `npm run test:full`. `npm test` runs the first few of the cheaper layers. */
  readonly testSeeds: number
  readonly load: () => Promise<Layer>
}

export const simLayers: readonly SimLayerEntry[] = [
  {
    name: 'raft',
    summary: "Raft's core on models of its disk and network",
    share: 2,
    testSeeds: 100,
    load: async () => (await import('./raft/layer.ts')).raftLayer,
  },
  {
    name: 'wal',
    summary: 'the write-ahead log on a simulated disk',
    share: 0.5,
    testSeeds: 60,
    load: async () => (await import('./wal/layer.ts')).walLayer,
  },
  {
    name: 'machine',
    summary: "the store's state machine against a model, without Raft",
    share: 2,
    testSeeds: 30,
    load: async () => (await import('./machine/layer.ts')).machineLayer,
  },
  {
    name: 'store',
    summary: 'store members with their Raft, WAL and clients',
    share: 3,
    testSeeds: 32,
    load: async () => (await import('./store/layer.ts')).storeLayer,
  },
  {
    name: 'api',
    summary: 'two apiservers on a model store',
    share: 3,
    testSeeds: 15,
    load: async () => (await import('./api/layer.ts')).apiLayer,
  },
  {
    name: 'controllers',
    summary: 'controllers, schedulers and kubelets on a model API',
    // This layer has more than half of all coverage counters, and many need a run that targets them.
    share: 11,
    testSeeds: 34,
    load: async () => (await import('./controllers/layer.ts')).controllersLayer,
  },
  {
    name: 'components',
    summary: 'apiservers, controllers, schedulers and kubelets on a model store',
    share: 4,
    testSeeds: 10,
    load: async () => (await import('./plane/components-layer.ts')).componentsLayer,
  },
  {
    name: 'plane',
    summary: 'the whole control plane on the store',
    share: 1,
    testSeeds: 2,
    load: async () => (await import('./plane/layer.ts')).planeLayer,
  },
  {
    name: 'progress',
    summary: 'the work of the whole control plane during one failure or two, and after an outage',
    share: 1,
    testSeeds: 1,
    load: async () => (await import('./progress/layer.ts')).progressLayer,
  },
  {
    name: 'isolation',
    summary: 'the time and cost of unrelated work while one kind, object or namespace is broken or busy',
    share: 0.5,
    testSeeds: 16,
    load: async () => (await import('./isolation/layer.ts')).isolationLayer,
  },
  {
    name: 'operations',
    summary: 'supervisors that repair, restore and upgrade a cluster on simulated machines',
    share: 3,
    testSeeds: 8,
    load: () => loadLife('operations'),
  },
  {
    name: 'commands',
    summary: 'what status and the fault commands say, with overlapping faults and commands in any order',
    share: 1,
    testSeeds: 5,
    load: () => loadLife('commands'),
  },
  {
    name: 'life',
    summary:
      'a whole cluster with its node, through restarts, power cuts, failing disks and steps of the clock',
    share: 3,
    testSeeds: 2,
    load: () => loadLife('life'),
  },
]

async function loadLife(mix: Mix): Promise<Layer> {
  await preloadSupervisor()
  return (await import('./life/layer.ts')).lifeLayer(mix)
}

/** @throws RangeError */
export function layerNamed(name: unknown, what: string = 'the layer'): SimLayerEntry {
  const found = simLayers.find((layer) => layer.name === name)
  if (found) return found
  const names = simLayers.map((layer) => layer.name).join(', ')
  throw new RangeError(`${what} must be one of ${names}, found ${JSON.stringify(name) ?? 'nothing'}`)
}

/** Validates a saved scenario of any layer. @throws RangeError */
export async function loadScenario(value: unknown): Promise<{ layer: Layer; scenario: BaseScenario }> {
  if (typeof value !== 'object' || value === null) throw new RangeError('scenario must be an object')
  const layer = await layerNamed('scope' in value ? value.scope : undefined, 'scenario.scope').load()
  return { layer, scenario: layer.parse(value) }
}
