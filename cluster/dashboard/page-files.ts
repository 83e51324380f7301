/** The static files of the page, by URL path. They contain no cluster data, so they need no token. */
export const pageFiles: ReadonlyMap<string, { readonly name: string; readonly type: string }> = new Map([
  ['/', { name: 'page.html', type: 'text/html' }],
  ['/page.js', { name: 'page.js', type: 'text/javascript' }],
  ['/page.css', { name: 'page.css', type: 'text/css' }],
])
