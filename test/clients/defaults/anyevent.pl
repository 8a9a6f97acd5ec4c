# AnyEvent::RabbitMQ with its defaults. ../default_services.py describes the program.
use strict;
use warnings;

use AnyEvent;
use AnyEvent::RabbitMQ;
use POSIX ();

my ($url, $results, $jobs) = @ARGV;
my ($host, $port) = $url =~ /@(.*):(\d+)/;
my %ends = map { my $end = $_; $end => sub { warn "$end: @_\n"; POSIX::_exit(1) } }
    qw(on_failure on_read_failure on_close);
my @connections;
$| = 1;

sub open_channel {
    my $opened = AnyEvent->condvar;
    push @connections, AnyEvent::RabbitMQ->new->load_xml_spec->connect(
        host => $host, port => $port, user => 'guest', pass => 'guest', vhost => '/', %ends,
        on_success => sub { $_[0]->open_channel(%ends, on_success => sub { $opened->send(@_) }) });
    return $opened->recv;
}

my $output = open_channel();
my $watcher;
if ($jobs) {
    my $channel = open_channel();
    $channel->consume(queue => $jobs, no_ack => 0, on_consume => sub {
        my $body = $_[0]{body}->payload;
        print substr($body, 0, 8), "\n";
        my $go_on = <STDIN>;
        $output->publish(exchange => '', routing_key => $results, body => $body);
        $channel->ack(delivery_tag => $_[0]{deliver}->method_frame->delivery_tag);
    });
} else {
    $watcher = AnyEvent->io(fh => \*STDIN, poll => 'r', cb => sub {
        my $path = <STDIN>;
        # The library writes in the background, and gets half a second for that.
        return $watcher = AnyEvent->timer(after => 0.5, cb => sub { POSIX::_exit(0) }) unless defined $path;
        chomp $path;
        open my $file, '<', $path or die "$path: $!";
        $output->publish(exchange => '', routing_key => $results, body => scalar <$file>);
        print "sent\n";
    });
}
AnyEvent->condvar->recv;
