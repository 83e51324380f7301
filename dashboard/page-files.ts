/**
 * The files of the built page, by path. They say nothing of any cluster, so they are served without a token.
 */
export const pageFiles: ReadonlyMap<string, { readonly name: string; readonly type: string }> = new Map([
  ['/', { name: 'page.html', type: 'text/html' }],
  ['/page.js', { name: 'page.js', type: 'text/javascript' }],
  ['/page.css', { name: 'page.css', type: 'text/css' }],
])
