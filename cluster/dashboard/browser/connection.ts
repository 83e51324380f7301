/** The browser's client for the supervisor: token handling, the event stream and requests. */
import { useEffect, useState } from 'preact/hooks'
import type { Trace } from '../../../lib/trace/trace.ts'
import type { DashboardCommand, Details } from '../protocol.ts'
import { emptyRecording, readStreamEvents, withStreamEvent, type DashboardRecording } from '../recording.ts'

export type ConnectionState = 'connecting' | 'open' | 'refused' | 'lost'

const reconnectMs = 2_000
/** A tab that is hidden for this long disconnects, which stops the test traffic. */
const hiddenMsMax = 60_000

class TokenRefused extends Error {}

export const supervisorHost = {
  isSimulated: false,
  send: async (command: DashboardCommand): Promise<void> => {
    await request('command', { method: 'POST', body: JSON.stringify(command) })
  },
  fetchTrace: async (signal: AbortSignal): Promise<Trace> => (await request('trace', { signal })).json(),
  fetchDetails: async (subject: Readonly<Record<string, string>>, signal: AbortSignal): Promise<Details> =>
    (await request(`details?${new URLSearchParams(subject)}`, { signal })).json(),
}

/** Moves the token from the URL to session storage, so that it does not appear in screenshots. */
export function takeToken(): void {
  const token = new URLSearchParams(location.hash.slice(1)).get('token')
  if (token === null) return
  sessionStorage.setItem('token', token)
  history.replaceState(null, '', location.pathname)
}

/** Reads the event stream while the tab is visible, and reconnects after failures. */
export function useRecording(): { readonly recording: DashboardRecording; readonly state: ConnectionState } {
  const [recording, setRecording] = useState(emptyRecording)
  const [state, setState] = useState<ConnectionState>('connecting')
  const [attempt, setAttempt] = useState(0)
  const isVisible = useIsVisible()
  useEffect(() => {
    if (!isVisible) return undefined
    const end = new AbortController()
    const follow = async () => {
      const reader = (await request('events', { signal: end.signal })).body?.getReader()
      setState('open')
      for await (const events of readStreamEvents(async () => (await reader?.read())?.value))
        setRecording((before) => events.reduce(withStreamEvent, before))
    }
    const onEnd = (error: unknown) => {
      if (end.signal.aborted) return
      setState(error instanceof TokenRefused ? 'refused' : 'lost')
      if (!(error instanceof TokenRefused)) window.setTimeout(() => setAttempt(attempt + 1), reconnectMs)
    }
    follow().then(onEnd, onEnd)
    return () => end.abort()
  }, [attempt, isVisible])
  return { recording, state }
}

function useIsVisible(): boolean {
  const [isVisible, setIsLookedAt] = useState(!document.hidden)
  useEffect(() => {
    let timer: number | undefined
    const onChange = () => {
      window.clearTimeout(timer)
      if (document.hidden) timer = window.setTimeout(() => setIsLookedAt(false), hiddenMsMax)
      else setIsLookedAt(true)
    }
    onChange()
    document.addEventListener('visibilitychange', onChange)
    return () => document.removeEventListener('visibilitychange', onChange)
  }, [])
  return isVisible
}

async function request(path: string, init: RequestInit): Promise<Response> {
  const headers = { authorization: `Bearer ${sessionStorage.getItem('token')}` }
  const response = await window.fetch(path, { ...init, headers })
  if (response.ok) return response
  const { message, found }: { message: string; found?: string } = await response.json()
  if (response.status === 401) throw new TokenRefused(message)
  throw new Error(found === undefined ? message : `${message}: ${found}`)
}
