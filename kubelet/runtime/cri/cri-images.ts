/** The image service of a CRI runtime. */
import { isObject } from '../../../lib/api/meta/json.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { type Image, ImageError, type ImageService, type ImageSummary } from '../../images/image-service.ts'
import { parseImageConfig } from '../../images/manifest.ts'
import { formatReference, parseReference } from '../../images/reference.ts'
import type { RpcClient } from '../../rpc/socket-rpc.ts'
import { cri, type CriImage } from './messages.ts'

/** The runtime has its own timeout for stalled pulls. */
const pullTimeoutMs = 6 * 3_600_000

export function createCriImages(client: RpcClient): ImageService {
  const specOf = (name: string) => ({
    image: formatReference(parseReference(name)),
    userSpecifiedImage: name,
  })
  return {
    find: async (name) => await describe(client, specOf(name)),
    async pull(name, { credentials: auth, signal }) {
      const image = specOf(name)
      try {
        const { id = '' } = await client.call(
          cri.pullImage,
          { image, auth },
          { signal, timeoutMs: pullTimeoutMs },
        )
        const pulled = await describe(client, { image: id })
        if (pulled === undefined) throw new Error('the image was removed right after it was pulled')
        return pulled
      } catch (error) {
        throw new ImageError('ErrImagePull', messageOf(error), { cause: error })
      }
    },
    list: async () => ((await client.call(cri.listImages, {})).items ?? []).map(summaryOf),
    async remove(id) {
      const { image } = await client.call(cri.imageStatus, { image: { image: id } })
      const { items = [] } = await client.call(cri.listContainers, {})
      if (image?.isPinned || items.some(({ imageRef }) => imageRef === id)) return false
      await client.call(cri.removeImage, { image: { image: id } })
      return true
    },
  }
}

/** The CRI has no field for an image's configuration; runtimes put it into the verbose status. */
async function describe(client: RpcClient, spec: { readonly image: string }): Promise<Image | undefined> {
  const { image, info } = await client.call(cri.imageStatus, { image: spec, verbose: true })
  if (image === undefined) return undefined
  const details: unknown = JSON.parse(info?.['info'] ?? '{}')
  if (!isObject(details) || !isObject(details['imageSpec']))
    throw new Error(`the runtime's status of image ${spec.image} has no imageSpec, which this kubelet needs`)
  const { config } = parseImageConfig(new TextEncoder().encode(JSON.stringify(details['imageSpec'])))
  return { ...summaryOf(image), config, layers: [] }
}

function summaryOf({ id = '', names = [], digests = [], sizeBytes = 0 }: CriImage): ImageSummary {
  return { id, names, digests, sizeBytes }
}
