/** Observes the chunks and the end of a streaming response. */
import type { ByteSource, HttpResponse, HttpUpgrade } from '../../lib/platform/network.ts'

export interface BodyFollower {
  readonly onChunk?: (chunk: Uint8Array) => void
  /** Called once, on completion, disconnection or failure. */
  readonly onEnd: () => void
}

/** Wraps the response. For a buffered body, `onEnd` is called immediately. */
export function followBody<R extends HttpResponse | HttpUpgrade>(response: R, follower: BodyFollower): R {
  let isOpen = true
  const end = () => {
    if (isOpen) follower.onEnd()
    isOpen = false
  }
  if ('serve' in response) {
    const { serve } = response
    return { ...response, serve: (connection) => serve(connection).finally(end) }
  }
  const { body } = response
  if (typeof body === 'object' && 'read' in body) return { ...response, body: followed(body, follower, end) }
  end()
  return response
}

function followed(body: ByteSource, { onChunk }: BodyFollower, end: () => void): ByteSource {
  return {
    read: async () => {
      try {
        const chunk = await body.read()
        if (chunk) onChunk?.(chunk)
        else end()
        return chunk
      } catch (error) {
        end()
        throw error
      }
    },
    cancel: () => {
      end()
      body.cancel()
    },
  }
}
