/** Removes images from a cluster's store, whether or not the cluster runs. */
import { type Image, openImageStore, webImageNames } from '../../kubelet/images/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import type { Shell } from '../host/shell.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { ociArchitecture, sampleMarkerOf } from './image-directory.ts'
import type { FoundCluster } from '../state/directory/location.ts'

type Site = { readonly platform: Platform; readonly shell: Shell; readonly found: FoundCluster }

/**
 * Removes image names, and each image that is left without a name. An image id stands for all names of that
 * image. Returns what was removed.
 * @throws CliError before removing anything, if an image is unknown or in use
 */
export async function removeImages(site: Site, references: readonly string[]): Promise<readonly string[]> {
  const { store, users } = await openStoreWithUsers(site)
  const all = await store.list()
  const chosen: { readonly image: Image; readonly name: string | undefined }[] = []
  for (const reference of references) {
    const named = await store.find(reference).catch(() => undefined)
    const hex = /^(?:sha256:)?([0-9a-f]{4,64})$/.exec(reference)?.[1]
    const [image, ...others] = named ? [named] : all.filter(({ id }) => hex && id.startsWith(`sha256:${hex}`))
    if (image === undefined || others.length > 0)
      throw refusal(
        reference,
        image ? 'several ids start with it' : 'there is no such image',
        'skedia image ls',
      )
    const pod = users.get(image.id)
    if (pod) throw refusal(reference, `the pod ${pod} uses it`, 'kubectl get pods --all-namespaces')
    chosen.push({ image, name: named && !reference.includes('@') ? reference : undefined })
  }
  const removed: string[] = []
  for (const { image, name } of chosen) {
    const current = name === undefined ? undefined : await store.find(name)
    if (name !== undefined && current !== undefined && current.names.length > 1)
      removed.push(store.untag(name))
    else if (await store.remove(image.id)) removed.push(...(name ? (current?.names ?? []) : labelsOf(image)))
    else throw refusal(name ?? image.id, 'it is mounted in a pod', 'kubectl get pods --all-namespaces')
  }
  // Without the marker, the next start builds the sample images again.
  if (removed.some(isSample)) site.platform.files.remove(sampleMarkerOf(site.found.dir))
  return removed
}

/**
 * Removes the unused images that have no name or can be pulled again. With `includesLoaded`, it removes all
 * unused ones but the samples. Returns their names.
 */
export async function pruneImages(site: Site, includesLoaded: boolean): Promise<readonly string[]> {
  const { store, users } = await openStoreWithUsers(site)
  const removed: string[] = []
  for (const image of await store.list()) {
    const isLoaded = image.names.length > 0 && image.digests.length === 0
    if (users.has(image.id) || image.names.some(isSample) || (isLoaded && !includesLoaded)) continue
    if (await store.remove(image.id)) removed.push(...labelsOf(image))
  }
  await store.removeOrphanLayers()
  return removed
}

/** The image's names, or its id if it has none. */
function labelsOf({ names, id }: Image): readonly string[] {
  return names.length > 0 ? names : [id]
}

function isSample(name: string): boolean {
  return webImageNames.some((sample) => sample === name)
}

/**
 * Opens the image store. `users` maps an image's id to a pod that uses the image. It is built from the
 * container records, which also exist while the cluster is stopped.
 */
async function openStoreWithUsers({ platform, shell, found }: Site) {
  const { files } = platform
  const paths = clusterPaths(found.dir)
  const { readContainer } = await import('../../kubelet/index.ts')
  const pathsIn = (path: string): readonly string[] =>
    files.exists(path) ? files.list(path).map((name) => `${path}/${name}`) : []
  try {
    const owners = pathsIn(paths.nodes)
      .flatMap((node) => pathsIn(`${node}/containers`))
      .map((bundle) => readContainer(files, bundle)?.record.owner)
      .filter(isDefined)
    return {
      store: openImageStore(platform, { directory: paths.images, architecture: ociArchitecture(shell) }),
      users: new Map(
        owners.map(({ imageId, podNamespace, podName }) => [imageId, `${podNamespace}/${podName}`]),
      ),
    }
  } catch (cause) {
    throw new CliError({
      code: 'E_IMAGE',
      message: 'cannot tell which images are in use',
      found: messageOf(cause),
      cause,
    })
  }
}

function refusal(reference: string, found: string, command: string): CliError {
  return new CliError({ code: 'E_IMAGE', message: `cannot remove ${reference}`, found, fixes: [{ command }] })
}
