// Stampede protection over plain HTTP. Copy this file, and set url to the address of a router.

const url = 'http://localhost:8000/api/cache';

/** @type {(method: string, path: string, token?: string, body?: object) => Promise<any>} */
const call = async (method, path, token, body) => {
    const headers = { 'Content-Type': 'application/json', ...(token && { 'If-Match': `"${token}"` }) };
    const response = await fetch(url + path, { method, headers, body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
    return response.json();
};

/** @type {<T>(key: string, ttl: number, load: () => Promise<T>) => Promise<T>} */
export async function getOrLoad(key, ttl, load) {
    const name = encodeURIComponent(key);
    /** @type {any} */
    let answer;
    do {
        answer = await call('GET', `/get/${name}?stale=true&lease=30&wait=20000&peek=${Boolean(answer)}`);
    } while (!answer.found && !answer.token);
    const { token } = answer;
    if (!token) return answer.cache_item.value;
    // If this fails, the lease has ended already, or will end by itself.
    const release = () => call('DELETE', `/delete/${name}`, token).catch(() => {});
    let value;
    try {
        value = await load();
    } catch (error) {
        if (answer.found) return answer.cache_item.value;
        await release();
        throw error;
    }
    // A value that was not stored is still good for this caller.
    await call('POST', '/set', token, { key, value, ttl, stale_ttl: ttl }).catch(release);
    return value;
}
