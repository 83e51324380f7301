/** Reads a profile's `pluginConfig`. Source: the `…Args` types of kubescheduler.config.k8s.io/v1. */
import { validateNodeAffinity, validateTopologySpread } from '../../lib/api/core/scheduling-validation.ts'
import { defaultFeatures } from '../../lib/api/features.ts'
import { decodePart } from '../../lib/api/meta/field-decoding.ts'
import { fileTextAt } from '../../lib/api/meta/file-fields.ts'
import { isObject, trusted } from '../../lib/api/meta/json.ts'
import { schemaDefinitionOf } from '../../lib/api/meta/schema.ts'
import type { NodeAffinity, TopologySpreadConstraint } from '../../lib/api/types.ts'
import { checkValid, Section } from './section.ts'
import {
  defaultArguments as defaults,
  type PluginArguments,
  type ShapePoint,
  type WeightedResource,
} from './settings.ts'

/** Returns a plugin's `args`, allowing only the given fields. */
type Open = <Field extends string>(allowed: readonly Field[]) => Section<Field>

const percent = { max: 100 }

/** `extenderResources` are counted by extenders, so NodeResourcesFit ignores them. @throws Error */
export function readPluginArguments(
  profile: Section<'pluginConfig'>,
  extenderResources: readonly string[],
): PluginArguments {
  const entries = profile.sections('pluginConfig', ['name', 'args'])
  const names = entries.map(
    (entry) =>
      entry.choice('name', [...Object.keys(defaults), 'DynamicResources']) ??
      entry.refuse('name', 'is required'),
  )
  profile.checkDistinct('pluginConfig', names)
  const of =
    (name: keyof PluginArguments | 'DynamicResources'): Open =>
    (allowed) => {
      const entry = entries[names.indexOf(name)]
      const args = new Section(entry?.value('args'), entry?.pathOf('args') ?? name, [
        'apiVersion',
        'kind',
        ...allowed,
      ])
      args.choice('kind', [`${name}Args`])
      return args
    }
  // Accept and ignore these, as kube-scheduler writes them into every file. The allocator has fixed limits.
  of('DynamicResources')(['filterTimeout', 'bindingTimeout'])
  const bindTimeoutSeconds = of('VolumeBinding')(['bindTimeoutSeconds']).integer('bindTimeoutSeconds', {
    max: 86_400,
  })
  return {
    DefaultPreemption: readPreemption(of('DefaultPreemption')),
    InterPodAffinity: readInterPodAffinity(of('InterPodAffinity')),
    NodeAffinity: readNodeAffinity(of('NodeAffinity')),
    NodeResourcesBalancedAllocation: {
      resources: readResources(of('NodeResourcesBalancedAllocation')(['resources']), 1),
    },
    NodeResourcesFit: readFit(of('NodeResourcesFit'), extenderResources),
    PodTopologySpread: readSpread(of('PodTopologySpread')),
    VolumeBinding: bindTimeoutSeconds === undefined ? defaults.VolumeBinding : { bindTimeoutSeconds },
  }
}

function readPreemption(open: Open): PluginArguments['DefaultPreemption'] {
  const args = open(['minCandidateNodesPercentage', 'minCandidateNodesAbsolute'])
  const usual = defaults.DefaultPreemption
  const share = args.integer('minCandidateNodesPercentage', percent) ?? usual.minCandidateNodesPercentage
  const count = args.integer('minCandidateNodesAbsolute') ?? usual.minCandidateNodesAbsolute
  if (share + count === 0)
    args.refuse('minCandidateNodesAbsolute', 'cannot be 0 when the percentage is 0 too')
  return { minCandidateNodesPercentage: share, minCandidateNodesAbsolute: count }
}

function readInterPodAffinity(open: Open): PluginArguments['InterPodAffinity'] {
  const args = open(['hardPodAffinityWeight', 'ignorePreferredTermsOfExistingPods'])
  return {
    hardPodAffinityWeight:
      args.integer('hardPodAffinityWeight', percent) ?? defaults.InterPodAffinity.hardPodAffinityWeight,
    ignorePreferredTermsOfExistingPods: args.flag('ignorePreferredTermsOfExistingPods') ?? false,
  }
}

function readNodeAffinity(open: Open): PluginArguments['NodeAffinity'] {
  const args = open(['addedAffinity'])
  const path = args.pathOf('addedAffinity')
  const addedAffinity = readCoreType<NodeAffinity>(args.value('addedAffinity') ?? {}, {
    type: 'NodeAffinity',
    path,
  })
  checkValid(validateNodeAffinity(addedAffinity, path))
  return { addedAffinity }
}

function readFit(open: Open, extenderResources: readonly string[]): PluginArguments['NodeResourcesFit'] {
  const args = open(['ignoredResources', 'ignoredResourceGroups', 'scoringStrategy'])
  const scoring = args.section('scoringStrategy', ['type', 'resources', 'requestedToCapacityRatio'])
  const type =
    scoring.choice('type', ['LeastAllocated', 'MostAllocated', 'RequestedToCapacityRatio']) ??
    'LeastAllocated'
  const ratio = scoring.section('requestedToCapacityRatio', ['shape'])
  const ignoredResourceGroups = args.list('ignoredResourceGroups', fileTextAt)
  if (ignoredResourceGroups.some((group) => group.includes('/')))
    args.refuse('ignoredResourceGroups', 'a group is the part of a name before the "/"')
  return {
    ignoredResources: [...args.list('ignoredResources', fileTextAt), ...extenderResources],
    ignoredResourceGroups,
    strategy: type === 'RequestedToCapacityRatio' ? { type, shape: readShape(ratio) } : { type },
    resources: readResources(scoring, 100),
  }
}

function readResources(parent: Section<'resources'>, weightMax: number): readonly WeightedResource[] {
  const resources = parent.sections('resources', ['name', 'weight']).map((resource) => ({
    name: resource.requiredText('name'),
    weight: resource.integer('weight', { max: weightMax }) || 1,
  }))
  parent.checkDistinct(
    'resources',
    resources.map(({ name }) => name),
  )
  return resources.length > 0 ? resources : defaults.NodeResourcesFit.resources
}

function readShape(ratio: Section<'shape'>): readonly ShapePoint[] {
  const shape = ratio.sections('shape', ['utilization', 'score']).map((point) => ({
    utilization: point.integer('utilization', percent) ?? 0,
    score: point.integer('score', { max: 10 }) ?? 0,
  }))
  const isRising = shape.every(
    ({ utilization }, index) => utilization > (shape[index - 1]?.utilization ?? -1),
  )
  if (shape.length === 0 || !isRising)
    ratio.refuse('shape', 'needs one or more points, in order of increasing utilization')
  return shape
}

function readSpread(open: Open): PluginArguments['PodTopologySpread'] {
  const args = open(['defaultingType', 'defaultConstraints'])
  const constraints = args.list('defaultConstraints', (item, path) =>
    readCoreType<TopologySpreadConstraint>(item, { type: 'TopologySpreadConstraint', path }),
  )
  checkValid(validateTopologySpread(constraints, args.pathOf('defaultConstraints'), defaultFeatures))
  if (constraints.some(({ labelSelector }) => labelSelector !== undefined))
    args.refuse(
      'defaultConstraints',
      "must have no labelSelector: it comes from the pod's Services and controller",
    )
  if (args.choice('defaultingType', ['System', 'List']) === 'List') return { defaultConstraints: constraints }
  if (constraints.length > 0) args.refuse('defaultingType', 'must be List when there are defaultConstraints')
  return defaults.PodTopologySpread
}

/** Reads a core/v1 type and validates it against the API schema. */
function readCoreType<T>(value: unknown, { type, path }: { type: string; path: string }): T {
  if (!isObject(value)) throw new Error(`${path}: must be an object`)
  const decoded = { ...value }
  const [unknown] = decodePart(decoded, schemaDefinitionOf(`io.k8s.api.core.v1.${type}`), path)
  if (unknown !== undefined) throw new Error(`${unknown}: unknown field`)
  return trusted<T>(decoded)
}
