/** The browser entry point. */
import { render } from 'preact'
import { App } from './app.tsx'
import { takeToken } from './connection.ts'

takeToken()
// Pasting a link into an open tab changes only the fragment.
addEventListener('hashchange', () => location.reload())
render(<App />, document.body)
