# The worker of test_worker_lives.py. AnyEvent::RabbitMQ has no recovery.
use strict;
use warnings;

use AnyEvent;
use AnyEvent::RabbitMQ;

my ($path, @queues) = @ARGV;
$| = 1;

sub handle {
    my ($channel, $m) = @_;
    my ($body, $tag) = ($m->{body}->payload, $m->{deliver}->method_frame->delivery_tag);
    print "$body\n";
    chomp(my $act = <STDIN>);
    if ($act eq 'ack') {
        $channel->ack(delivery_tag => $tag);
    } elsif ($act eq 'nack' || $act eq 'reject') {
        $channel->reject(delivery_tag => $tag, requeue => $act eq 'nack');
    } elsif ($act eq 'reply') {
        $channel->publish(exchange => '', routing_key => $m->{header}->reply_to, body => "$body+");
        $channel->ack(delivery_tag => $tag);
    } else {
        my %headers = (%{ $m->{header}->headers }, 'bellhop-ack' => $tag);
        $channel->publish(exchange => $act, routing_key => '', header => { headers => \%headers }, body => "$body+");
    }
}

AnyEvent::RabbitMQ->new->load_xml_spec;
while (1) {
    my $lost = AnyEvent->condvar;
    my %ends = map { $_ => sub { $lost->send } } qw(on_failure on_read_failure on_close);
    my $consume = sub {
        my ($channel) = @_;
        $channel->qos(prefetch_count => 10);
        $channel->consume(queue => $_, no_ack => 0, on_consume => sub { handle($channel, @_) }) for @queues;
    };
    my $connection = AnyEvent::RabbitMQ->new->connect(host => 'unix/', port => $path, user => 'guest', pass => 'guest',
        vhost => '/', %ends, on_success => sub { $_[0]->open_channel(%ends, on_success => $consume) });
    $lost->recv;
    select undef, undef, undef, 0.1;
}
