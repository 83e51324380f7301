/** Serves the built page with a fixture history, and records the commands that the page sends. */
import type { HttpRequest } from '../../../lib/platform/network.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { readAllText } from '../../../lib/platform/async/read-all.ts'
import { emptyTrace } from '../../../lib/trace/trace.ts'
import type { DashboardCommand, DashboardFrame, ObjectRow, StreamEvent } from '../protocol.ts'
import { createDashboard, type DashboardSource } from '../server.ts'
import { describeFrameChanges } from '../story.ts'
import { hello } from './fixtures.ts'

interface FixtureServer {
  readonly url: string
  readonly commands: DashboardCommand[]
  publish(event: StreamEvent): void
  close(): Promise<void>
}

export async function serveFixtures(
  frames: readonly DashboardFrame[],
  objects: readonly ObjectRow[],
): Promise<FixtureServer> {
  const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
  const commands: DashboardCommand[] = []
  let publish: FixtureServer['publish'] | undefined
  const subject: DashboardSource = {
    observe: (given) => {
      publish = given
      given(hello)
      given({ type: 'objects', put: objects, removed: [] })
      frames
        .flatMap((frame, index) => [...describeFrameChanges(frames[index - 1], frame), frame])
        .forEach(given)
      return {
        details: async ({ name }) => ({
          events: [],
          logs: [{ name: 'web', text: `<b>${name}</b> says hello` }],
        }),
        close: async () => {},
      }
    },
    executeCommand: async (command) => {
      commands.push(command)
    },
    trace: () => emptyTrace,
    logOf: (name) => name,
  }
  const dashboard = createDashboard(platform, subject, `${process.cwd()}/dist/bundle/dashboard`)
  const request = async ({ method, url, body, signal }: HttpRequest) => {
    const text = await readAllText(body, { sizeBytesMax: 1024, signal })
    return (
      (await dashboard.handle({ method, url, json: async () => JSON.parse(text) })) ?? {
        status: 404,
        headers: {},
      }
    )
  }
  const listener = await platform.network.listenHttp({
    address: { host: '127.0.0.1', port: 0 },
    tls: undefined,
    handler: { request },
  })
  return {
    url: `http://127.0.0.1:${listener.address.port}/#token=any`,
    commands,
    publish: (event) => publish?.(event),
    close: () => dashboard.close().then(() => listener.close()),
  }
}
