import CCurl

/// A libcurl multi handle. Only ``wake()`` may be called from other threads.
///
/// Its owner must call ``close()``. That may run callbacks, so it has to precede the release of their data.
struct CurlMulti {
    private let pointer: UnsafeMutableRawPointer

    init() {
        _ = prepareLibrary
        guard let pointer = curl_multi_init() else { fatalError("libcurl could not allocate a handle") }
        self.pointer = pointer
    }

    func close() { curl_multi_cleanup(pointer) }

    func set(_ option: CURLMoption, _ value: Int) { _ = parley_curl_multi_set_long(pointer, option, value) }

    /// Makes libcurl report the sockets and the deadline that it waits for, for ``act(on:events:)``.
    func observe(
        sockets: curl_socket_callback, timer: curl_multi_timer_callback, context: UnsafeMutableRawPointer
    ) {
        _ = parley_curl_multi_set_socket_function(pointer, sockets)
        _ = parley_curl_multi_set_pointer(pointer, CURLMOPT_SOCKETDATA, context)
        _ = parley_curl_multi_set_timer_function(pointer, timer)
        _ = parley_curl_multi_set_pointer(pointer, CURLMOPT_TIMERDATA, context)
    }

    /// Starts a transfer. Unless it `mayFail`, a failure to do so ends the process.
    func add(_ easy: borrowing EasyHandle, mayFail: Bool = false) {
        let code: CURLMcode = curl_multi_add_handle(pointer, easy.pointer)
        precondition(code == CURLM_OK || mayFail, "curl_multi_add_handle failed with code \(code.rawValue)")
    }

    func remove(_ easy: borrowing EasyHandle) { curl_multi_remove_handle(pointer, easy.pointer) }

    /// Advances the transfers that wait for one socket, or for the deadline.
    func act(on socket: Int32, events: Int32) {
        var running: Int32 = 0
        let code: CURLMcode = curl_multi_socket_action(pointer, socket, events, &running)
        precondition(
            code == CURLM_OK || code == CURLM_BAD_SOCKET,
            "curl_multi_socket_action failed with code \(code.rawValue)")
    }

    /// Advances all transfers, without waiting.
    func perform() {
        var running: Int32 = 0
        curl_multi_perform(pointer, &running)
    }

    /// Waits for network activity, for ``wake()``, or for `wakeup` to be readable.
    func wait(milliseconds: Int32, wakeup: Int32? = nil) {
        var extra: curl_waitfd = curl_waitfd(fd: wakeup ?? -1, events: Int16(CURL_WAIT_POLLIN), revents: 0)
        curl_multi_poll(pointer, &extra, wakeup == nil ? 0 : 1, milliseconds, nil)
    }

    /// Ends the current or next ``wait(milliseconds:wakeup:)``.
    func wake() { curl_multi_wakeup(pointer) }

    /// Returns the next transfer that has ended. Its easy handle stays added.
    func nextFinished() -> (easy: UnsafeMutableRawPointer, code: CURLcode)? {
        var queued: Int32 = 0
        while let message = curl_multi_info_read(pointer, &queued) {
            if message.pointee.msg == CURLMSG_DONE, let easy = message.pointee.easy_handle {
                return (easy, parley_curl_message_result(message))
            }
        }
        return nil
    }
}
