/** Reads the manifests of a controller's project, which may include Helm charts with values. */
import { type NamedObject, pathOf, readManifests } from '../../../cluster/library/manifests.ts'
import { type RenderOptions, rendererOf } from '../../../cluster/library/renderers.ts'
import type { Manifest } from '../../../cluster/library/types.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'

export interface Rendered {
  readonly objects: readonly NamedObject[]
  /** Whether kubectl or helm produced any of the objects. */
  readonly isRendered: boolean
}

/** @throws Error that names the missing tool, or repeats its complaint */
export async function render(manifests: readonly Manifest[], options: RenderOptions): Promise<Rendered> {
  const paths = manifests.map((manifest) => pathOf(manifest)).filter(isDefined)
  const tools = paths.map((path) => rendererOf(path, options)?.[0]).filter(isDefined)
  const objects = readManifests(manifests, options)
  if (options.values?.length && !tools.includes('helm'))
    throw new Error('values need a Helm chart among the manifests')
  return { objects, isRendered: tools.length > 0 }
}
