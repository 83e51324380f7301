/** Answers the calls of the page. Each worker has one service, and a service has at most one session. */
import { trusted } from '../../lib/api/meta/json.ts'
import { defined, messageOf } from '../../lib/platform/assert.ts'
import type { WorkerCalls, WorkerReply, WorkerRequest } from './protocol.ts'
import { Session } from './session.ts'
import { searchStaleRead } from './stale-read.ts'

/** @returns the receiver of requests. Each request gets one `result` or `error`, in the order of arrival. */
export function createPlaygroundService(
  reply: (reply: WorkerReply) => void,
): (request: WorkerRequest) => void {
  let opened: Session | undefined
  const session = (): Session => defined(opened, 'an open session')
  const calls: WorkerCalls = {
    open: async (setup) => {
      opened = new Session(setup)
      opened.start()
    },
    advance: (request) => session().advance(request),
    view: (isExact) => session().view(isExact),
    trace: async () => session().trace(),
    details: async (subject) =>
      'uid' in subject ? session().objects.details(subject.uid) : session().logOf(subject.process),
    listObjects: async () => session().objects.list(),
    readObject: async (uid) => session().objects.read(uid),
    search: (request) => searchStaleRead(request, (trial) => reply({ type: 'progress', trial })),
  }
  let last = Promise.resolve()
  return ({ name, argument }) => {
    last = last
      .then(() => trusted<(argument: unknown) => Promise<unknown>>(calls[name])(argument))
      .then(
        (value) => reply({ type: 'result', value }),
        (error: unknown) => reply({ type: 'error', message: messageOf(error) }),
      )
  }
}
