/** Adapts an asynchronous lock or election recipe to a gRPC call. */
import { grpcCodes } from '../../../lib/platform/grpc.ts'
import { type GrpcReply, statusOfThrown } from './calls.ts'
import { CallGone } from './recipe.ts'

/** Sends the recipe's result as the response, or its error as the call's status. */
export function runRecipe(reply: GrpcReply, recipe: () => Promise<Uint8Array | undefined>): void {
  const run = async () => {
    try {
      const message = await recipe()
      if (message === undefined) reply.call.finish({ code: grpcCodes.ok, message: '' })
      else reply.send(message)
    } catch (error) {
      if (error instanceof CallGone)
        reply.call.finish({ code: grpcCodes.cancelled, message: 'context canceled' })
      else reply.call.finish(statusOfThrown(error))
    }
  }
  void run()
}
