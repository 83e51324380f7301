/** Chooses the changes of a generated scenario, in dry runs that the controller's webhooks see. */
import { trusted } from '../../../lib/api/meta/json.ts'
import type { CustomResourceDefinition, JSONSchemaProps } from '../../../lib/api/types.ts'
import { seededRandom } from '../../../lib/platform/random.ts'
import { applyObject, type NamedObject } from '../../../cluster/library/manifests.ts'
import type { Cluster } from '../../../cluster/library/types.ts'
import type { ProjectWorkload } from '../project/workload.ts'
import type { StateSnapshot } from '../snapshot.ts'
import { isWebhookFailure } from '../webhook-errors.ts'
import { type FieldEdit, proposeChanges, proposeMetadataChanges, proposeTextChanges } from './changes.ts'
import { changed, type Outline, type SampleChange } from './outline.ts'

/** The most changes that are tried on the controller to find a few that have an effect. */
export const candidatesMax = 6
const metadataChangesMax = 16
const attemptsMax = 60

/** Gives each sample a namespace that the controller watches, and a name of its own. */
export function placeSamples(
  samples: readonly NamedObject[],
  workload: ProjectWorkload | undefined,
): NamedObject[] {
  const watched = workload?.container.env?.find(({ name }) => /WATCH_NAMESPACES?$/.test(name))
  const watchedName = watched?.valueFrom ? workload?.namespace : watched?.value?.split(',')[0]
  const seen = new Set<string>()
  return samples.map((sample, index) => {
    const { name, namespace = watchedName || undefined } = sample.metadata
    // kubebuilder gives the samples of all versions of a kind the same name.
    const id = `${sample.kind} ${namespace}/${name}`
    const metadata = { ...sample.metadata, name: seen.has(id) ? `${name}-${index + 1}` : name }
    seen.add(id)
    return { ...sample, metadata: namespace === undefined ? metadata : { ...metadata, namespace } }
  })
}

/**
 * Whether the manifests define the sample's API group but not its kind. kubebuilder also scaffolds samples
 * for configuration files, whose kinds have no CRD.
 */
export function isUndefinedKind(sample: NamedObject, manifests: readonly NamedObject[]): boolean {
  const isOfGroup = (object: NamedObject): boolean =>
    object.kind === 'CustomResourceDefinition' &&
    sample.apiVersion.startsWith(`${trusted<CustomResourceDefinition>(object).spec.group}/`)
  return manifests.some(isOfGroup) && schemaOf(sample, manifests) === undefined
}

/**
 * Chooses valid changes by dry runs. The samples must exist in the cluster, so that changes of immutable
 * fields are refused.
 */
export async function chooseOutline(
  { client }: Cluster,
  { samples, manifests }: Readonly<Record<'samples' | 'manifests', readonly NamedObject[]>>,
  seed: number,
): Promise<Outline> {
  const random = seededRandom(BigInt(seed))
  // Proposes one change for each sample in turn.
  const propose = (changesOf: (sample: object, schema: JSONSchemaProps) => readonly FieldEdit[]) =>
    samples
      .flatMap((sample) => {
        const schema = schemaOf(sample, manifests)
        const changes = schema === undefined ? [] : changesOf(sample, schema)
        return changes.map((change, turn) => ({ ...change, sample, turn }))
      })
      .sort((a, b) => a.turn - b.turn)
  const choose = async (
    candidates: readonly SampleChange[],
    count: number,
  ): Promise<readonly SampleChange[]> => {
    const chosen: SampleChange[] = []
    for (const change of candidates.slice(0, attemptsMax)) {
      if (chosen.length === count) break
      try {
        // The change must also be valid alone, because shrinking applies it without the others.
        for (const changes of [[change], [...chosen, change]])
          await applyObject(client, changed(change.sample, changes), { dryRun: true })
        chosen.push(change)
      } catch (error) {
        if (isWebhookFailure(error)) throw error
      }
    }
    return chosen
  }
  const proposals = propose((sample, schema) => proposeChanges(sample, schema, random))
  const good = proposals.filter(({ isBad }) => !isBad)
  const bad = proposals.filter(({ isBad }) => isBad)
  const changes = await choose(good, candidatesMax)
  return {
    samples,
    changes: changes.length > 0 ? changes : await choose(propose(proposeTextChanges), candidatesMax),
    badChange: (await choose(bad, 1))[0],
    metadataChanges: await choose(propose(proposeMetadataChanges), metadataChangesMax),
  }
}

/** Whether both a Job and a custom resource have completed. */
export function endsWithItsJobs({ objects = [] }: Partial<StateSnapshot> = {}): boolean {
  const ended = objects.filter(({ fields }) =>
    ['Complete', 'Completed', 'Succeeded', 'Finished'].some(
      (word) =>
        fields[`status.conditions[${word}].status`] === '"True"' || fields['status.phase'] === `"${word}"`,
    ),
  )
  return ended.some(({ id }) => id.startsWith('Job ')) && ended.some(({ id }) => !/^(Job|Pod) /.test(id))
}

function schemaOf(
  { apiVersion, kind }: NamedObject,
  manifests: readonly NamedObject[],
): JSONSchemaProps | undefined {
  for (const object of manifests.filter((one) => one.kind === 'CustomResourceDefinition')) {
    const { group, names, versions } = trusted<CustomResourceDefinition>(object).spec
    const version = versions.find(({ name }) => `${group}/${name}` === apiVersion)
    if (names.kind === kind && version) return version.schema?.openAPIV3Schema ?? {}
  }
  return undefined
}
