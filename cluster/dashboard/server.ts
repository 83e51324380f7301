/**
 * The dashboard's routes. The caller must check the token of every request except those for static files.
 *
 *     GET  /, /page.js, /page.css          the page
 *     GET  /events                         an endless stream with one StreamEvent per line
 *     GET  /trace                          the recorded elections, as a Trace
 *     GET  /details?uid=… or ?process=…    Details
 *     POST /command  Command               {}
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { Trace } from '../../lib/trace/trace.ts'
import { commandUsage, parseCommand } from './command-parser.ts'
import { Feed, type Observe } from './feed.ts'
import { pageFiles } from './page-files.ts'
import type { DashboardCommand } from './protocol.ts'

/** The cluster that is shown. */
export interface DashboardSource {
  readonly observe: Observe
  trace(): Trace
  /** @throws if the command fails; the error propagates from the request handler */
  executeCommand(command: DashboardCommand): Promise<void>
  /** The tail of a process's log. @throws if there is no such process */
  logOf(process: string): string
}

export interface Dashboard {
  /** Undefined when the route is not the dashboard's. `json` reads the request's body. */
  handle(request: {
    readonly method: string
    readonly url: string
    json(): Promise<unknown>
  }): Promise<HttpResponse | undefined>
  close(): Promise<void>
}

/** The page loads nothing from elsewhere, and no other page can frame it. */
const policy =
  "default-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

/** `pageDir` holds the built page. */
export function createDashboard(
  platform: Pick<Platform, 'clock' | 'files'>,
  subject: DashboardSource,
  pageDir: string,
): Dashboard {
  const feed = new Feed(platform.clock, subject.observe)
  return {
    handle: async (request) => {
      const { method } = request
      const url = new URL(`http://localhost${request.url}`)
      const file = method === 'GET' ? pageFiles.get(url.pathname) : undefined
      if (file !== undefined)
        return respond(200, file.type, platform.files.readBytes(`${pageDir}/${file.name}`))
      switch (`${method} ${url.pathname}`) {
        case 'GET /events':
          return respond(200, 'application/x-ndjson', feed.subscribe())
        case 'GET /trace':
          return json(200, subject.trace())
        case 'GET /details': {
          const name = url.searchParams.get('process')
          if (name !== null) return json(200, { events: [], logs: [{ name, text: subject.logOf(name) }] })
          return feed.details(url.searchParams.get('uid') ?? '').then(
            (details) =>
              details ? json(200, details) : json(404, { message: 'this object no longer exists' }),
            (error: unknown) => json(503, { message: messageOf(error) }),
          )
        }
        case 'POST /command': {
          const command = parseCommand(await request.json())
          if (command === undefined) return json(400, { message: commandUsage })
          await subject.executeCommand(command)
          return json(200, {})
        }
        default:
          return undefined
      }
    },
    close: () => feed.close(),
  }
}

function json(status: number, body: unknown): HttpResponse {
  return respond(status, 'application/json', JSON.stringify(body))
}

function respond(status: number, type: string, body: HttpResponse['body']): HttpResponse {
  const headers = {
    'content-type': `${type}; charset=utf-8`,
    'cache-control': 'no-store',
    'content-security-policy': policy,
    'x-content-type-options': 'nosniff',
  }
  return { status, headers, body }
}
