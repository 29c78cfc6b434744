import Admission

/// The tickets that hold a watch or a waiter until their responses end, by connection slot.
struct TicketHolders {
    private var tickets: [Ticket?] = []

    mutating func insert(_ ticket: Ticket, in slot: UInt32) {
        while tickets.count <= slot { tickets.append(nil) }
        if tickets[Int(slot)] !== ticket { release(slot) }
        tickets[Int(slot)] = ticket
    }

    mutating func release(_ slot: UInt32) {
        if slot < tickets.count { tickets[Int(slot)].take()?.closeAccount() }
    }
}
