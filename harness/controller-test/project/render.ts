/** Reads the manifests of a controller's project, which may include Helm charts with values. */
import { type NamedObject, pathOf, readManifests } from '../../../cluster/library/manifests.ts'
import { type RenderOptions, rendererOf } from '../../../cluster/library/renderers.ts'
import type { Manifest } from '../../../cluster/library/types.ts'

export interface Rendered {
  readonly objects: readonly NamedObject[]
  /** Whether kubectl or helm produced any of the objects. */
  readonly isRendered: boolean
}

/** @throws Error that names the missing tool, or repeats its complaint */
export async function render(manifests: readonly Manifest[], options: RenderOptions): Promise<Rendered> {
  const paths = manifests.flatMap((manifest) => pathOf(manifest) ?? [])
  const tools = paths.flatMap((path) => rendererOf(path, options)?.[0] ?? [])
  const objects = readManifests(manifests, options)
  if (options.values?.length && !tools.includes('helm'))
    throw new Error('values need a Helm chart among the manifests')
  return { objects, isRendered: tools.length > 0 }
}
